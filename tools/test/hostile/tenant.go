package hostile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
	"millrace/tools/test/rig"
)

// The tenant's topics and groups.
const (
	jobsTopic      = tenant + "-jobs"      // has every queue feature, and costly records
	viewTopic      = tenant + "-view"      // of jobsTopic, with a costly filter
	expiringTopic  = tenant + "-expiring"  // retention makes the leader carry its waiting messages forward
	purgedTopic    = tenant + "-purged"    // has delays, so that each purge appends a mark
	compactedTopic = tenant + "-compacted" //
	deadTopic      = "dlq." + tenant       // gets the dead letters of shareGroup
	wideTopic      = tenant + "-wide"      // has many partitions
	largeTopic     = tenant + "-large"     // has a record that is largest as JSON
	keyedTopic     = tenant + "-keyed"     // is consumed in the order of its keys
	cachedTopic    = tenant + "-cached"    // fills the cache of recent data
	idleTopic      = tenant + "-idle"      // is empty, so that fetches wait

	classicGroup  = tenant + "-classic"
	consumerGroup = tenant + "-consumer"
	shareGroup    = tenant + "-share"
)

// costlyFilter takes the most steps on a long key of one letter.
var costlyFilter = strings.Repeat("KEY LIKE '%"+strings.Repeat("_", 254)+"b' OR ", 14) + "KEY IS NULL"

// A bomb is a batch of a few kilobytes that expands to almost the limit.
type bomb string

const (
	hugeValue    bomb = "a huge value"
	hugeKey      bomb = "a huge key"
	hugeDelayed  bomb = "a huge delayed message"
	hugeSchedule bomb = "a huge recurring message"
	manyRecords  bomb = "many records"
	manyDelayed  bomb = "many delayed messages"
	manyHeaders  bomb = "many headers"
)

var allBombs = []bomb{hugeValue, hugeKey, hugeDelayed, hugeSchedule, manyRecords, manyDelayed, manyHeaders}

// tenantData is what the attacks know of the cluster.
type tenantData struct {
	ids      map[string][16]byte // of the topics
	versions map[int16]int16     // the newest of each API
	bombs    map[bomb][]byte
}

// storeTenantData creates the tenant's topics and groups, and fills them. The broker may refuse any of their content.
func storeTenantData(ctx context.Context, c *cluster) (*tenantData, error) {
	d := &tenantData{ids: map[string][16]byte{}, versions: map[int16]int16{}, bombs: makeBombs()}
	req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "hostile", ClientSoftwareVersion: "1", NodeID: -1}
	versions, err := rig.Ask[*kmsg.ApiVersionsResponse](ctx, c.Nodes[0].Addr, req)
	if err != nil {
		return nil, err
	}
	if len(versions.ApiKeys) == 0 { // every attack would use version 0, which most APIs refuse unread
		return nil, fmt.Errorf("ApiVersions lists no API; its error code is %d", versions.ErrorCode)
	}
	for _, api := range versions.ApiKeys {
		d.versions[api.ApiKey] = api.MaxVersion
	}
	err = d.createTopics(ctx, c)
	if err != nil {
		return nil, err
	}
	err = rig.ConfigureGroup(ctx, c.Bootstrap(), c, shareGroup, map[string]string{
		"share.auto.offset.reset": "earliest", "share.filter": "NOT (" + costlyFilter + ") OR KEY IS NULL",
		"errors.deadletterqueue.topic.name": deadTopic, "errors.deadletterqueue.copy.record.enable": "true",
		"errors.deadletterqueue.copy.headers.enable": "true",
	})
	if err != nil {
		return nil, err
	}
	client, err := c.client(tenant)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return d, errors.Join(d.storeBombs(ctx, c, client), d.joinGroups(ctx, client), prepareWorkedTopics(ctx, c, client), storeKeyedRecords(ctx, c),
		d.storeWorkQueues(ctx, c, client))
}

func (d *tenantData) createTopics(ctx context.Context, c *cluster) error {
	features := "queue.features"
	return rig.WithAdmin(c.Bootstrap(), func(adm *kadm.Client) error {
		for _, t := range []struct {
			name       string
			partitions int32
			config     map[string]*string
		}{
			{jobsTopic, 1, map[string]*string{features: new("delay,ttl,priority,index"), "queue.index.header": new("h")}},
			{viewTopic, -1, map[string]*string{"view.source": new(jobsTopic), "view.filter": &costlyFilter}},
			{expiringTopic, 1, map[string]*string{features: new("delay"), "retention.ms": new("1000")}},
			{purgedTopic, 1, map[string]*string{features: new("delay")}},
			{compactedTopic, 1, map[string]*string{"cleanup.policy": new("compact"), "max.compaction.lag.ms": new("1000")}},
			{deadTopic, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}},
			{managedQueue, 1, managedQueueConfigs()},
			{wideTopic, 200, nil},
			{keyedTopic, keyedPartitions, nil},
			{cachedTopic, 1, map[string]*string{"retention.bytes": new("1073741824"), "segment.bytes": new("134217728")}},
			{idleTopic, 1, nil},
			{largeTopic, 1, nil},
		} {
			created, err := adm.CreateTopic(ctx, t.partitions, -1, t.config, t.name)
			if err != nil {
				return fmt.Errorf("create topic %s: %w: %s", t.name, err, created.ErrMessage)
			}
			d.ids[t.name] = created.ID
		}
		return nil
	})
}

func (d *tenantData) storeBombs(ctx context.Context, c *cluster, client *kgo.Client) error {
	small := batchOf(1000, record{key: []byte("k")})
	smallDelayed := batchOf(200, record{key: []byte("k"), headers: delayedForADay})
	for _, topic := range []string{jobsTopic, expiringTopic, compactedTopic, largeTopic} {
		batches := slices.Repeat([][]byte{small}, 30)
		if topic == expiringTopic {
			batches = slices.Repeat([][]byte{d.bombs[hugeDelayed]}, 30)
		}
		batches = append(batches, smallDelayed, small) // small messages behind the huge ones make them be read together
		for _, b := range allBombs {
			batches = append(batches, d.bombs[b])
		}
		if topic == largeTopic {
			batches = [][]byte{batchOf(1, record{value: bytes.Repeat([]byte{1}, 15<<20)})}
		}
		if err := d.store(ctx, c, client, topic, batches); err != nil {
			return err
		}
	}
	return nil
}

// store sends batches to a topic's first partition.
func (d *tenantData) store(ctx context.Context, c *cluster, client *kgo.Client, topic string, batches [][]byte) error {
	leader, err := leaderOf(ctx, c, topic)
	if err != nil {
		return err
	}
	listed, err := kadm.NewClient(client).ListTopics(ctx, topic)
	if err = errors.Join(err, listed.Error()); err != nil {
		return err
	}
	d.ids[topic] = listed[topic].ID // the client's version of Produce has no names
	for _, b := range batches {
		_, err := client.Broker(int(leader)).RetriableRequest(ctx, d.produce(topic, b, 1))
		if err != nil {
			return fmt.Errorf("produce to %s: %w", topic, err)
		}
	}
	return nil
}

func leaderOf(ctx context.Context, c *cluster, topic string) (leader int32, err error) {
	err = rig.Eventually(ctx, c, func(ctx context.Context) error {
		for _, n := range c.Nodes {
			resp, err := rig.Metadata(ctx, n.Addr, topic)
			if err != nil || len(resp.Topics[0].Partitions) == 0 {
				return errors.Join(err, fmt.Errorf("%s does not know %s", n.Addr, topic))
			}
			leader = resp.Topics[0].Partitions[0].Leader
		}
		return nil
	})
	return leader, err
}

// produce returns a request with n copies of a batch for the topic's first partition.
func (d *tenantData) produce(topic string, batch []byte, n int) *kmsg.ProduceRequest {
	t := kmsg.ProduceRequestTopic{Topic: topic, TopicID: d.ids[topic]}
	for range n {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Records: batch})
	}
	return &kmsg.ProduceRequest{Version: 12, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{t}}
}

// joinGroups gives the groups members with large subscriptions, which stay after their client has gone.
func (d *tenantData) joinGroups(ctx context.Context, client *kgo.Client) error {
	topics := []string{wideTopic}
	for i := range 2000 {
		topics = append(topics, fmt.Sprintf("%s-%0240d", tenant, i))
	}
	for range 16 {
		join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		join.Group, join.MemberID, join.RebalanceTimeoutMillis = consumerGroup, rig.NewMemberID(), 300_000
		join.SubscribedTopicNames, join.Topics = topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		_, err := join.RequestWith(ctx, client)
		if err != nil {
			return fmt.Errorf("join %s: %w", consumerGroup, err)
		}
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = classicGroup, new("first"), "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 1_800_000, 300_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: jobsTopic, Metadata: (&kmsg.ConsumerMemberMetadata{Topics: append(topics, "")}).AppendTo(nil)}}
	_, err := join.RequestWith(ctx, client)
	return err
}

var delayedForADay = []batch.Header{{Key: "millrace.delay.ms", Value: []byte("86400000")}}

func makeBombs() map[bomb][]byte {
	huge := bytes.Repeat([]byte("a"), 60<<20)
	with := func(key, value string) []batch.Header { return []batch.Header{{Key: key, Value: []byte(value)}} }
	delayed, key := delayedForADay, []byte("k")
	return map[bomb][]byte{
		hugeValue:    batchOf(1, record{key: key, value: huge}),
		hugeKey:      batchOf(1, record{key: huge}),
		hugeDelayed:  batchOf(1, record{key: key, value: huge, headers: delayed}),
		hugeSchedule: batchOf(1, record{key: key, value: huge, headers: with("millrace.cron", "@every 1s")}),
		manyHeaders:  batchOf(1, record{key: key, headers: make([]batch.Header, 4<<20)}),
		manyRecords:  batchOf(300_000, record{key: key}),
		manyDelayed:  batchOf(200_000, record{key: key, headers: delayed}),
	}
}

type record struct {
	key, value []byte
	headers    []batch.Header
}

// batchOf returns a zstd batch of n copies of a record.
func batchOf(n int, r record) []byte {
	w, now := batch.NewBuilder(), time.Now().UnixMilli()
	w.Codec, w.LeaderEpoch = batch.Zstd, 0
	for range n {
		w.Add(now, r.key, r.value, r.headers...)
	}
	b, _ := w.Build(nil) // fails only above 2 GiB
	return b
}
