package hostile

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/trace"
	"millrace/broker/feature/tier"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/queues"
	"millrace/tools/test/rig"
)

const (
	// historyTopic has more tiered records on each node than the cache holds. It has a share group of the same name.
	historyTopic      = tenant + "-history"
	historyPartitions = 12
	historyMegabytes  = 16 // of each partition
	// historyView shows none of them, so a fetch from it reads on and on.
	historyView = tenant + "-history-view"
	// tinyTopic has many tiered partitions, each of which makes an upload and a commit of the controller for one record.
	tinyTopic      = tenant + "-tiny"
	tinyPartitions = 300
)

// tierAttacks stores the tenant's tiered records, and returns the attacks on them.
func tierAttacks(ctx context.Context, c *cluster, d *tenantData) (attacks []attack, _ error) {
	history, err := storeTiered(ctx, c, historyTopic, historyPartitions, 1, historyMegabytes)
	if err == nil {
		d.ids[historyTopic] = history.id
		err = prepareTierAttacks(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	add := func(name string, h habit, build func() kmsg.Request) {
		attacks = append(attacks, varying("tier: "+name, h, build))
	}
	add("fetch from random offsets", inTurn, func() kmsg.Request { return history.scatteredFetch(historyTopic, 1) })
	add("fetch little from random offsets, and never read", neverRead, func() kmsg.Request { return history.scatteredFetch(historyTopic, 1) })
	add("fetch much from random offsets, and never read", neverRead, func() kmsg.Request { return history.scatteredFetch(historyTopic, math.MaxInt32) })
	add("fetch from a view", inTurn, func() kmsg.Request { return history.scatteredFetch(historyView, math.MaxInt32) })
	add("search by time", inTurn, history.searchAll)
	add("look up a missing key", inTurn, func() kmsg.Request {
		query := trace.FindQuery{Partition: rand.Int32N(historyPartitions), Key: []byte("missing"), Before: history.anyOffset(), Limit: trace.MaxRecords}
		return trace.FindCall.Request(historyTopic, query)
	})
	add("lock jobs, and never read", neverRead, func() kmsg.Request {
		req := d.fetchWithoutSession(historyTopic, math.MaxInt32)
		req.MemberID, req.Topics[0].Partitions = new(rig.NewMemberID()), req.Topics[0].Partitions[:historyPartitions]
		return req
	})
	attacks = append(attacks, repeating("tier: receive and release jobs", 1, func(ctx context.Context, c *cluster, node int, user string) {
		receiveAnd(ctx, c.Nodes[node].HTTP, user, historyTopic, "release")
	}))
	add("describe a wide topic", inTurn, func() kmsg.Request { return tiers.TopicCall.Request(tinyTopic, tiers.Query{}) })
	produce := produceToAll(tinyTopic, tinyPartitions, plainBatch(1))
	add("produce to tiny partitions", inTurn, func() kmsg.Request { return produce })
	add("produce and delete records", inTurn, func() kmsg.Request { return []kmsg.Request{produce, deleteTinyRecords()}[rand.IntN(2)] })

	for _, r := range []struct {
		name string
		req  *kmsg.DescribeConfigsRequest
	}{
		{"probe the store", tiers.StatusCall.Request("", tiers.Query{Probe: true})},
		{"restore a topic", tiers.CommandCall.Request("", tiers.Command{Verb: tiers.Restore, Topic: quietArchive, As: tenant + "-stolen"})},
		{"describe another user's topic", tiers.TopicCall.Request(quietArchive, tiers.Query{})},
		{"pose as a broker", untypedRequest(tier.NodeCall.Type, "", map[string]any{"probe": true})},
	} {
		if err := checkDenied(ctx, c, r.req); err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
		attacks = append(attacks, sending("tier: "+r.name, inTurn, func() []byte { return frameOf(r.req, 0) }))
	}
	return attacks, nil
}

func prepareTierAttacks(ctx context.Context, c *cluster) error {
	if _, err := createTiered(ctx, c, tinyTopic, tinyPartitions, 1); err != nil {
		return err
	}
	err := errors.Join(
		rig.CreateTopic(ctx, c.Bootstrap(), historyView, -1, map[string]*string{"view.source": new(historyTopic), "view.filter": new("KEY = 'missing'")}),
		rig.ConfigureGroup(ctx, c.Bootstrap(), c, historyTopic, map[string]string{"share.auto.offset.reset": "earliest"}))
	if err != nil {
		return err
	}
	client, err := c.client(tenant)
	if err != nil {
		return err
	}
	defer client.Close()
	return queues.EnsureGroup(ctx, client, historyTopic, historyTopic)
}

func untypedRequest(kind kmsg.ConfigResourceType, name string, query any) *kmsg.DescribeConfigsRequest {
	return extension.Call[any, any]{Type: kind}.Request(name, query)
}

// checkDenied fails unless the tenant lacks the right for a request.
func checkDenied(ctx context.Context, c *cluster, req *kmsg.DescribeConfigsRequest) error {
	client, err := c.client(tenant)
	if err != nil {
		return err
	}
	defer client.Close()
	resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Resources[0].ErrorCode); err != kerr.ClusterAuthorizationFailed && err != kerr.TopicAuthorizationFailed {
		return fmt.Errorf("the tenant was not denied the request; its error is %v", err)
	}
	return nil
}

// varying returns an attack whose requests differ. It lasts until the first uploads that it causes are due. The requests are built
// once, because the quiet user and the store share this process, and would wait for the processor behind dozens of builders.
func varying(name string, h habit, build func() kmsg.Request) attack {
	frames := sync.OnceValue(func() (all [][]byte) {
		for range maxSends {
			all = append(all, frameOf(build(), 0))
		}
		return all
	})
	a := repeating(name, maxSends, func(ctx context.Context, c *cluster, node int, user string) {
		conn, err := usersListener(ctx, c, node, user)
		for sends := 0; sends < maxSends && err == nil; sends++ {
			err = send(ctx, conn, h, frames()[rand.IntN(maxSends)], nil)
		}
		if err == nil {
			<-ctx.Done() // the unread responses keep their memory
		} else if conn != nil {
			conn.Close()
		}
	})
	a.rounds = 8
	return a
}

// scatteredFetch asks for a random offset of each partition.
func (t tieredTopic) scatteredFetch(topic string, partitionMaxBytes int32) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxWaitMillis, req.Topics = 12, 1, 500, []kmsg.FetchRequestTopic{{Topic: topic}}
	req.IsolationLevel = int8(rand.IntN(2))
	for _, partition := range rand.Perm(int(t.partitions)) {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(partition), t.anyOffset(), partitionMaxBytes
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

// searchAll asks for a random time in each partition.
func (t tieredTopic) searchAll() kmsg.Request {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.Topics = 7, []kmsg.ListOffsetsRequestTopic{{Topic: t.name}}
	for partition := range t.partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = partition, t.timeOf(t.anyOffset()).UnixMilli()
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

func produceToAll(topic string, partitions int32, batch []byte) *kmsg.ProduceRequest {
	t := kmsg.ProduceRequestTopic{Topic: topic}
	for p := range partitions {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
	}
	return &kmsg.ProduceRequest{Version: 12, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{t}}
}

// deleteTinyRecords deletes all records of tinyTopic. It begins at a random partition, so that the requests do not wait for each other.
func deleteTinyRecords() kmsg.Request {
	t := kmsg.DeleteRecordsRequestTopic{Topic: tinyTopic}
	for _, p := range rand.Perm(tinyPartitions) {
		t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: int32(p), Offset: -1})
	}
	return &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: math.MaxInt32, Topics: []kmsg.DeleteRecordsRequestTopic{t}}
}
