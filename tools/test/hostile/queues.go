package hostile

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/counts"
	"millrace/broker/base/extension/lagtime"
	"millrace/broker/base/extension/workers"
	"millrace/broker/base/metrics/status"
	"millrace/broker/feature/queue/waiting"
)

// queueAttacks returns the attacks that need more than a filled request: those on the queue features, and those whose
// cost lies in the content of a field.
func queueAttacks(d *tenantData) (attacks []attack) {
	add := func(name string, h habit, build func() kmsg.Request) {
		attacks = append(attacks, sending("queues: "+name, h, func() []byte { return frameOf(build(), 0) }))
	}
	for _, b := range allBombs {
		for _, topic := range []string{jobsTopic, compactedTopic} {
			add(fmt.Sprintf("produce %s to %s", b, topic), inTurn, func() kmsg.Request {
				return d.produce(topic, d.bombs[b], max(1<<20/len(d.bombs[b]), 1))
			})
		}
	}
	add("stop in the middle of a large request", unfinished, func() kmsg.Request { return d.produce(jobsTopic, make([]byte, 4*largeFrame), 1) })
	for _, topic := range []string{jobsTopic, viewTopic} {
		for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.ShareFetch, kmsg.ListOffsets} {
			add(fmt.Sprintf("%s from %s", key.Name(), topic), inTurn, func() kmsg.Request {
				req := d.request(key.Int16(), shape{topic: topic})
				if fetch, ok := req.(*kmsg.FetchRequest); ok {
					fetch.MinBytes = 1
				}
				return req
			})
		}
	}
	for _, h := range []habit{inTurn, neverRead} {
		add(fmt.Sprint("wide fetches of which many fit in the budget, habit ", h), h, d.wideFetch)
	}
	add("produce to as many partitions as are allowed", inTurn, func() kmsg.Request { return d.produce(idleTopic, make([]byte, 32), 4096) })
	for name, q := range map[string]counts.Question{"a share group": {Topic: jobsTopic, ShareGroup: shareGroup}, "a view": {Topic: viewTopic}} {
		add("count the records of "+name, inTurn, func() kmsg.Request { return countAtManyOffsets(q) })
	}
	add("ask for the lag in time of many groups", inTurn, func() kmsg.Request {
		return lagtime.Call.Request("", lagtime.Query{Groups: slices.Repeat([]string{shareGroup}, 1000), Partitions: true})
	})
	add("ask for the longest traffic history", inTurn, func() kmsg.Request {
		return status.TopicCall.Request(jobsTopic, status.TopicQuery{History: math.MaxInt64})
	})
	add("ask for the longest history of a queue", inTurn, func() kmsg.Request {
		return status.QueueCall.Request(jobsTopic, status.TopicQuery{History: math.MaxInt64})
	})
	add("list the workers of a queue", inTurn, func() kmsg.Request { return workers.Call.Request(jobsTopic, struct{}{}) })
	add("purge a topic again and again", inTurn, func() kmsg.Request {
		id := d.ids[purgedTopic]
		return waiting.PurgeCall.Request(purgedTopic, waiting.PurgeQuery{TopicID: id[:]})
	})
	add("create views with costly filters", inTurn, func() kmsg.Request { return d.createViews() })
	add("append many items to a config", inTurn, func() kmsg.Request { return d.appendToConfig() })
	attacks = append(attacks, workerAttacks(d)...)
	attacks = append(attacks, blockEveryKey())
	return append(attacks, attack{name: "queues: reject every record", prepare: func() func(context.Context, *cluster, int, string) { return rejectAll }})
}

func countAtManyOffsets(q counts.Question) kmsg.Request {
	var query counts.Query
	for q.Offset = 0; len(query.Questions) < 300; q.Offset += 3000 {
		query.Questions = append(query.Questions, q)
	}
	return counts.Call.Request("", query)
}

func (d *tenantData) wideFetch() kmsg.Request {
	topic := kmsg.FetchRequestTopic{Topic: wideTopic}
	for i := range int32(2500) {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.PartitionMaxBytes = i, 1<<20
		topic.Partitions = append(topic.Partitions, partition)
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.Topics = 7, []kmsg.FetchRequestTopic{topic}
	return req
}

func (d *tenantData) createViews() kmsg.Request {
	filter := strings.Repeat("1+", 2000) + "1>0"
	req := &kmsg.CreateTopicsRequest{Version: d.versions[kmsg.CreateTopics.Int16()], ValidateOnly: true, TimeoutMillis: 60_000}
	for i := range 1900 {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: fmt.Sprint(viewTopic, i), NumPartitions: -1, ReplicationFactor: -1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "view.source", Value: new(jobsTopic)}, {Name: "view.filter", Value: &filter}},
		})
	}
	return req
}

func (d *tenantData) appendToConfig() kmsg.Request {
	var items []byte
	for i := range 900_000 {
		items = fmt.Appendf(items, "%d,", i)
	}
	return &kmsg.IncrementalAlterConfigsRequest{Version: 1, ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: idleTopic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "cleanup.policy", Op: kmsg.IncrementalAlterConfigOpAppend, Value: new(string(items))}},
	}}}
}

// rejectAll makes the broker filter the costly records, order them by priority, and copy them to the dead letter topic.
func rejectAll(ctx context.Context, c *cluster, node int, user string) {
	if node != 0 {
		return // the test's own memory would not suffice for more members
	}
	client, err := c.client(user, kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(jobsTopic), kgo.WithContext(ctx))
	if err != nil {
		return
	}
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
	}
}
