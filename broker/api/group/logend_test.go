package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/runtest"
)

// setLogEnds removes the local replicas. Each broker answers with its entry of ends, or never.
func (b *bench) setLogEnds(ends map[int32]int64) {
	b.s.opts.HighWatermark = func(*meta.Topic, int32) int64 { return 0 }
	b.s.opts.Call = func(node int32, req kmsg.Request, done func(kmsg.Response, error)) {
		end, answers := ends[node]
		if !answers {
			return
		}
		resp := &kmsg.ListOffsetsResponse{}
		for _, t := range req.(*kmsg.ListOffsetsRequest).Topics {
			var partitions []kmsg.ListOffsetsResponseTopicPartition
			for _, p := range t.Partitions {
				partitions = append(partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: end})
			}
			resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: t.Topic, Partitions: partitions})
		}
		done(resp, nil)
	}
}

func TestACommitBeyondTheLogEndIsStoredWithoutALogEpoch(t *testing.T) {
	b := newQueueBench(t)
	ids, generation := b.stable("g", 1)
	epoch := b.beginEpoch("t1", false)
	for _, step := range []struct {
		end, offset int64
		want        int32
	}{{5, 5, epoch}, {5, 6, NoLogEpoch}, {9, 6, NoLogEpoch}, {9, 9, NoLogEpoch}} {
		b.setLogEnds(map[int32]int64{1: step.end})
		wantCode(t, "commit", b.commit(commitRequest("g", ids[0], generation, "t1", 0, step.offset)), 0)
		b.restart()
		b.wantPosition("t1", step.offset, step.want)
	}
}

func TestOnlyAnOffsetThatHasNotRisenKeepsItsLogEpochBeyondTheEndOfATruncatedLog(t *testing.T) {
	b := newQueueBench(t)
	before := b.beginEpoch("t1", false)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.beginEpoch("t1", true)
	b.setLogEnds(map[int32]int64{1: 2})
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.wantPosition("t1", 5, before)
	req := commitRequest("g", "", -1, "t1", 0, 6)
	req.Topics[0].Partitions[0].LeaderEpoch = before
	b.commit(req)
	b.wantPosition("t1", 6, NoLogEpoch)
}

func TestACommitWithoutEvidenceOfTheOldLogIsComparedWithTheNewOne(t *testing.T) {
	runtest.SkipIfShort(t)
	for _, name := range []string{"first", "later"} {
		t.Run(name, func(t *testing.T) {
			b := newQueueBench(t)
			if name == "later" {
				b.commit(commitRequest("g", "", -1, "t1", 0, 1))
			}
			b.beginEpoch("t1", true)
			req := commitRequest("g", "", -1, "t1", 0, 1_000_000)
			req.Topics[0].Partitions[0].LeaderEpoch = -1
			b.setLogEnds(nil)
			wantCode(t, "with a silent leader", b.commit(req), kerr.CoordinatorLoadInProgress.Code)
			b.setLogEnds(map[int32]int64{1: 5})
			b.commit(req)
			b.wantPosition("t1", 1_000_000, NoLogEpoch)
		})
	}
}

func TestAPipelinedCommitThatContinuesFromBeyondTheLogEndIsNotConfirmed(t *testing.T) {
	b := newQueueBench(t)
	b.disk.hold = true
	b.setLogEnds(map[int32]int64{1: 5})
	b.commitAsync(commitRequest("g", "", -1, "t1", 0, 6))
	b.setLogEnds(map[int32]int64{1: 9})
	b.commitAsync(commitRequest("g", "", -1, "t1", 0, 9))
	b.disk.hold = false
	b.settle()
	b.wantPosition("t1", 9, NoLogEpoch)
}

func TestASilentLeaderFailsOnlyTheChangedOffsetsOfItsPartitions(t *testing.T) {
	runtest.SkipIfShort(t)
	b := newQueueBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 4))
	b.commit(commitRequest("g", "", -1, "t1", 2, 5))
	b.setLogEnds(map[int32]int64{2: 5})
	req := commitRequest("g", "", -1, "t1", 0, 5)
	req.Topics[0].Partitions = []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5}, {Partition: 1, Offset: 5}, {Partition: 2, Offset: 5}}
	var got []kmsg.OffsetCommitResponseTopicPartition
	b.s.OffsetCommit(b.client(), req, func(resp *kmsg.OffsetCommitResponse) { got = resp.Topics[0].Partitions })
	b.settle()
	wantCode(t, "changed", got[0].ErrorCode, kerr.CoordinatorLoadInProgress.Code)
	wantCode(t, "with another leader", got[1].ErrorCode, 0)
	wantCode(t, "unchanged", got[2].ErrorCode, 0)
	b.wantPosition("t1", 4, 0)
	wantCode(t, "a group that is not listed", b.commit(commitRequest("other", "", -1, "t1", 0, 5)), 0)
}

func TestATransactionThatContinuesFromBeyondTheLogEndIsNotConfirmed(t *testing.T) {
	b := newQueueBench(t)
	b.setLogEnds(map[int32]int64{1: 5})
	b.txnCommit(1, 0, 6)
	b.setLogEnds(map[int32]int64{1: 9})
	b.txnCommit(1, 0, 9)
	b.endTxn(1, true)
	b.wantPosition("t1", 9, NoLogEpoch)
}
