//go:build long

package broker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/sessionless"
	"millrace/broker/base/extension/workers"
)

// fetchWithoutSession asks for one record.
func (q *shareQueue) fetchWithoutSession(leader *kgo.Broker, group, token string) {
	q.t.Helper()
	_, err := leader.Request(q.ctx, &kmsg.ShareFetchRequest{
		GroupID: &group, MemberID: &token, ShareSessionEpoch: sessionless.Epoch, MaxRecords: 1, MaxBytes: 1 << 20,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: q.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	})
	q.must(err)
}

func TestAWorkerThatHasGoneIsListedOnlyWhileItHoldsJobs(t *testing.T) {
	q := startShareQueue(t, nil, "retention.consumed.groups", "t")
	q.produce(1)
	q.await("the group has state", func() bool {
		resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: "t", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}},
		}}).RequestWith(q.ctx, q.client())
		return err == nil && resp.ErrorCode == 0 && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	busy := q.client(kgo.ClientID("busy")).Broker(1)
	q.await("the job is locked", func() bool {
		q.fetchWithoutSession(busy, "t", "first")
		return q.ShareStats().Locked == 1
	})
	q.fetchWithoutSession(q.client(kgo.ClientID("idle")).Broker(1), "t", "second")
	if got := q.QueueWorkers("t", time.Now().Add(workers.Timeout/2)).Workers; len(got) != 2 {
		t.Errorf("before the timeout: %+v", got)
	}
	if got := q.QueueWorkers("t", time.Now().Add(workers.Timeout)).Workers; len(got) != 1 || got[0].Client != "busy" || got[0].Held != 1 {
		t.Errorf("after the timeout: %+v", got)
	}
}
