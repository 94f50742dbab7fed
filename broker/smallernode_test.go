//go:build long

package broker_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/memory"
)

// restartWithMemory restarts the node with another memory limit, which applies to the whole process.
func (q *shareQueue) restartWithMemory(limit int64) {
	q.Stop(q.t)
	q.Options.Memory = limit
	memory.LimitHeap(q.Config(), limit)
	q.Restart(q.t)
	q.admin = q.Dial(q.t)
}

func TestStoredGroupsThatDoNotFitInMemoryAreNotLoaded(t *testing.T) {
	t.Parallel()
	output, code := inChild(t, func() {
		const groups, partitions = 10, 200
		q := newShareQueue(t, map[string]string{"offset.metadata.max.bytes": "30000"})
		q.admin.CreateTopic("wide", partitions)
		commit := &kmsg.OffsetCommitRequest{Version: 8, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "wide"}}}
		for p := range int32(partitions) {
			commit.Topics[0].Partitions = append(commit.Topics[0].Partitions,
				kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: 7, Metadata: new(strings.Repeat("x", 30_000))})
		}
		for i := range groups {
			commit.Group = fmt.Sprint("g", i)
			q.await("the offsets are committed", func() bool {
				q.admin.Do(&kmsg.FindCoordinatorRequest{CoordinatorKey: commit.Group})
				return q.admin.Do(commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
			})
		}
		fetch := func() *kmsg.OffsetFetchResponse {
			return q.admin.Do(&kmsg.OffsetFetchRequest{Version: 7, Group: "g9", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "wide", Partitions: []int32{0}}}}).(*kmsg.OffsetFetchResponse)
		}

		q.restartWithMemory(128 << 20)
		q.await("the load has failed", func() bool { return q.hasLogged("the stored state does not fit") })
		if err := kerr.ErrorForCode(fetch().ErrorCode); !kerr.IsRetriable(err) {
			t.Fatalf("OffsetFetch: %v, want an error that clients retry", err)
		}
		q.produce(1)

		q.restartWithMemory(8 << 30)
		q.await("the offsets are back", func() bool {
			resp := fetch()
			return resp.ErrorCode == 0 && resp.Topics[0].Partitions[0].Offset == 7
		})
	})
	if code != 0 {
		t.Fatalf("exit code %d; output:\n%s", code, output)
	}
}
