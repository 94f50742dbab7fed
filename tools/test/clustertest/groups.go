package clustertest

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/tools/client/admin"
)

// QuickConsumerGroups returns settings with which consumer groups rebalance quickly.
func QuickConsumerGroups() map[string]string {
	return map[string]string{
		"offsets.topic.num.partitions":             "1",
		"group.initial.rebalance.delay.ms":         "0",
		"group.consumer.heartbeat.interval.ms":     "100",
		"group.consumer.min.heartbeat.interval.ms": "100",
		"group.consumer.assignment.interval.ms":    "100",
	}
}

// AwaitLag waits until clients and the metrics show the lag of a group that reads one topic.
func (c *Cluster) AwaitLag(client *kgo.Client, group, topic string, lag, delayed int64) {
	c.t.Helper()
	c.Await(fmt.Sprintf("%s has a lag of %d", group, lag), func() bool {
		g, _, err := admin.FindGroup(c.t.Context(), client, group)
		return err == nil && int64(g.Lag) == lag && g.Delayed == delayed
	})
	c.AwaitSeries(fmt.Sprintf("group_lag_records{group=%q,topic=%q} %d", group, topic, lag))
}

// CommitAt commits an offset of partition 0, without a leader epoch.
func (c *Cluster) CommitAt(client *kgo.Client, group, topic string, offset int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	c.Await("the offset is committed", func() bool { return kadm.NewClient(client).CommitAllOffsets(c.t.Context(), group, offsets) == nil })
}

// SetShareStart sets the start offset of a share group in partition 0 of t.
func (c *Cluster) SetShareStart(id string, offset int64) {
	c.t.Helper()
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: id, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}
	resp := AskCoordinator(c, 0, id, req, func(r *kmsg.AlterShareGroupOffsetsResponse) int16 { return r.ErrorCode })
	WantCode(c.t, "alter the share group", resp.ErrorCode, nil)
	WantCode(c.t, "alter its partition", resp.Topics[0].Partitions[0].ErrorCode, nil)
}

// ConfigureGroup sets configs of a group through node 1. pairs alternates keys and values.
func (c *Cluster) ConfigureGroup(id string, pairs ...string) {
	c.t.Helper()
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: id}
	for pair := range slices.Chunk(pairs, 2) {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	resp := c.Node(1).Do(&kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
	WantCode(c.t, "set the group's configs", resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, nil)
}

// StartForShareFetch starts a cluster with one share coordinator, in which the group "g" begins at the earliest offset
// and has the dead-letter topic "dlq.t" on node 3.
func StartForShareFetch(t *testing.T, groupConfigs ...string) *Cluster {
	return StartForShareFetchWith(t, map[string]string{}, groupConfigs...)
}

// StartForShareFetchWith is like StartForShareFetch, with more settings for the nodes.
func StartForShareFetchWith(t *testing.T, props map[string]string, groupConfigs ...string) *Cluster {
	t.Parallel()
	maps.Copy(props, map[string]string{
		"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
		"group.share.min.heartbeat.interval.ms": "100", "group.share.heartbeat.interval.ms": "100",
	})
	c := Start(t, Options{Controllers: 1, Props: props})
	c.CreateTopic("dlq.t", [][]int32{{3}}, "errors.deadletterqueue.group.enable", "true")
	c.ConfigureGroup("g", append(groupConfigs, "share.auto.offset.reset", "earliest",
		"errors.deadletterqueue.topic.name", "dlq.t", "errors.deadletterqueue.copy.record.enable", "true")...)
	return c
}

// InitializeShareState gives the group "g" a state in partition 0 of the topic "t". It returns the topic's ID and the
// share coordinator.
func (c *Cluster) InitializeShareState() (id [16]byte, coordinator *Node) {
	c.t.Helper()
	id = c.Node(1).Do(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}}).(*kmsg.MetadataResponse).Topics[0].TopicID
	key := "g:" + base64.RawURLEncoding.EncodeToString(id[:]) + ":0"
	c.Node(1).Do(&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: 2, CoordinatorKeys: []string{key}})
	coordinator = c.AwaitISR(meta.ShareGroupState, 0, 1, 2, 3)
	c.Await("the share state is initialized", func() bool {
		resp := coordinator.Do(&kmsg.InitializeShareGroupStateRequest{GroupID: "g", Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
			TopicID: id, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{StateEpoch: 1}},
		}}})
		return resp.(*kmsg.InitializeShareGroupStateResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	return id, coordinator
}

// ShareFetchOne returns a request for one record.
func ShareFetchOne(topicID [16]byte, member string, epoch int32) *kmsg.ShareFetchRequest {
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: kmsg.StringPtr("g"), MemberID: &member, ShareSessionEpoch: epoch,
		MaxWaitMillis: int32(Timeout.Milliseconds()), MaxBytes: 1 << 20, MaxRecords: 1, ShareAcquireMode: 1,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topicID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
	}
}

// AskCoordinator sends req to the coordinator of a key until code finds no retriable error in the response.
func AskCoordinator[Resp kmsg.Response](c *Cluster, keyType int8, key string, req kmsg.Request, code func(Resp) int16) (resp Resp) {
	c.t.Helper()
	c.Await("the coordinator answers "+kmsg.NameForKey(req.Key()), func() bool {
		for _, n := range c.Running() {
			if n.ID > 3 {
				continue // the controller
			}
			find := &kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: keyType, CoordinatorKeys: []string{key}}
			if n.Do(find).(*kmsg.FindCoordinatorResponse).Coordinators[0].NodeID == n.ID {
				resp = n.Do(req).(Resp)
				return !kerr.IsRetriable(kerr.ErrorForCode(code(resp)))
			}
		}
		return false
	})
	return resp
}

// OffsetCommitter is a transactional producer that only commits offsets of the topic t for the group g.
type OffsetCommitter struct {
	c          *Cluster
	client     *kgo.Client
	id         string
	producerID int64
	epoch      int16
}

// NewOffsetCommitter obtains a producer ID for a transactional ID.
func (c *Cluster) NewOffsetCommitter(id string, timeout time.Duration) *OffsetCommitter {
	c.t.Helper()
	p := &OffsetCommitter{c: c, client: c.Client(), id: id}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(timeout.Milliseconds())
	c.Await(id+" has a producer ID", func() bool {
		resp, err := req.RequestWith(c.t.Context(), p.client)
		if err != nil {
			return false
		}
		p.producerID, p.epoch = resp.ProducerID, resp.ProducerEpoch
		return resp.ErrorCode == 0
	})
	return p
}

// CommitOffset adds an offset to the transaction.
func (p *OffsetCommitter) CommitOffset(partition int32, offset int64) {
	p.c.t.Helper()
	topics, err := kadm.NewClient(p.client).ListTopics(p.c.t.Context(), "t")
	if err != nil {
		p.c.t.Fatal(err)
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = p.id, "g", p.producerID, p.epoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", TopicID: topics["t"].ID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: -1}}}}
	p.c.Await(p.id+" has sent its offset", func() bool {
		resp, err := req.RequestWith(p.c.t.Context(), p.client)
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
}

// End commits or aborts the transaction.
func (p *OffsetCommitter) End(commit bool) {
	p.c.t.Helper()
	req := &kmsg.EndTxnRequest{TransactionalID: p.id, ProducerID: p.producerID, ProducerEpoch: p.epoch, Commit: commit}
	p.c.Await(p.id+" has ended its transaction", func() bool {
		resp, err := req.RequestWith(p.c.t.Context(), p.client)
		if err != nil {
			return false
		}
		p.producerID, p.epoch = resp.ProducerID, resp.ProducerEpoch
		return resp.ErrorCode == 0
	})
}
