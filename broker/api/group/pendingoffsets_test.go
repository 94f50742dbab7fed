package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/runtest"
)

func TestOffsetsArePendingUntilTheMarkerIsWritten(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.commit(commitRequest("g", "", -1, "t1", 1, 5))
	b.txnCommit(1, 0, 7)
	b.txnCommit(2, 2, 7)
	b.restart()
	b.wantOffsets(0, 5, unstable)
	b.wantOffsets(1, 5, 5)
	b.wantOffsets(2, -1, unstable)
	if n := b.s.Stats().Transactions; n != 2 {
		t.Errorf("%d open transactions, want 2", n)
	}
	all := kmsg.NewPtrOffsetFetchRequest()
	all.Version, all.Group, all.RequireStable = 7, "g", true
	if p := b.fetch(all).Topics[0].Partitions; len(p) != 2 || p[0].ErrorCode != kerr.UnstableOffsetCommit.Code || p[1].Offset != 5 {
		t.Errorf("all offsets: %+v", p)
	}

	b.disk.hold = true
	f := b.markerAsync(marker(1, true))
	b.wantOffsets(0, 5, unstable)
	b.disk.hold = false
	b.endTxn(2, false)
	wantCode(t, "marker", f.get(), 0)
	b.wantOffsets(0, 7, 7)
	b.wantOffsets(2, -1, -1)
	if n := b.s.Stats().Transactions; n != 0 {
		t.Errorf("%d open transactions, want none", n)
	}
}

// modelRecord is an offset record in the log. Its position decides which commit wins.
type modelRecord struct {
	partition int32
	offset    int64
	openIn    int64 // producer ID, or 0 once the record is committed
}

func TestLaterRecordWinsLiveAndAfterALoad(t *testing.T) {
	runtest.SkipIfShort(t)
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			b, random := newBench(t), rand.New(rand.NewPCG(seed, 0))
			b.commit(commitRequest("g", "", -1, "t2", 0, 0)) // the group exists throughout
			var log []modelRecord
			for step := range int64(100) {
				log = randomChange(b, random, log, step)
				for partition := range int32(2) {
					committed, stable := modelOffsets(log, partition)
					b.wantOffsets(partition, committed, stable)
				}
			}
		})
	}
}

// randomChange applies one change to the bench and to the model of its log.
func randomChange(b *bench, random *rand.Rand, log []modelRecord, offset int64) []modelRecord {
	partition, producerID := random.Int32N(2), 1+random.Int64N(3)
	switch random.IntN(10) {
	case 0:
		b.commit(commitRequest("g", "", -1, "t1", partition, offset))
		return append(log, modelRecord{partition, offset, 0})
	case 1:
		b.deleteOffset("g", partition)
		return slices.DeleteFunc(log, func(r modelRecord) bool { return r.partition == partition })
	case 2:
		b.endTxn(producerID, false)
		return slices.DeleteFunc(log, func(r modelRecord) bool { return r.openIn == producerID })
	case 3, 4:
		b.endTxn(producerID, true)
		for i := range log {
			if log[i].openIn == producerID {
				log[i].openIn = 0
			}
		}
		return log
	case 5:
		b.restart()
		return log
	}
	b.txnCommit(producerID, partition, offset)
	return append(log, modelRecord{partition, offset, producerID})
}

func modelOffsets(log []modelRecord, partition int32) (committed, stable int64) {
	committed, open := int64(-1), false
	for _, r := range log {
		if r.partition == partition && r.openIn == 0 {
			committed = r.offset
		}
		open = open || r.partition == partition && r.openIn != 0
	}
	if open {
		return committed, unstable
	}
	return committed, committed
}

func TestDeletionAlsoRemovesPendingOffsets(t *testing.T) {
	for name, remove := range map[string]func(*bench){
		"group": func(b *bench) { wantCode(b.t, "DeleteGroups", b.deleteGroups("g")[0].ErrorCode, 0) },
		"topic": func(b *bench) {
			delete(b.disk.topics, "t1")
			b.s.TopicsDeleted("t1")
			b.settle()
		},
		"topic that is created again": func(b *bench) {
			b.disk.topics["t1"] = fakeTopic{[16]byte{11}, 4}
			b.s.TopicsDeleted("t1")
			b.settle()
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.txnCommit(1, 0, 7)
			remove(b)
			b.wantOffsets(0, -1, -1)
			b.endTxn(1, true)
			live := b.s.Stats().Offsets
			b.restart()
			if loaded := b.s.Stats().Offsets; live != 0 || loaded != 0 {
				t.Errorf("%d offsets after the commit and %d after a load", live, loaded)
			}
		})
	}
}

func TestALateDeletionNoticeKeepsThePendingOffsetsOfTheRecreatedTopic(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.disk.topics["t1"] = fakeTopic{[16]byte{11}, 4}
	b.txnCommit(1, 0, 7)
	b.s.TopicsDeleted("t1")
	b.settle()
	b.wantOffsets(0, -1, unstable)
	b.endTxn(1, true)
	b.wantOffsets(0, 7, 7)
}

func TestPendingOffsetsDoNotExpire(t *testing.T) {
	b := newBench(t, retention(1))
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.commit(commitRequest("g", "", -1, "t1", 1, 5))
	b.txnCommit(1, 0, 7)
	b.txnCommit(2, 2, 7)
	b.advance(2 * time.Minute)
	b.expire()
	b.wantOffsets(0, 5, unstable)
	b.wantOffsets(1, -1, -1)
	b.endTxn(1, false)
	b.expire()
	b.wantOffsets(0, -1, -1)
	b.wantOffsets(2, -1, unstable)
	b.endTxn(2, false)
	b.expire()
	if got := b.state("g"); got != "Dead" {
		t.Errorf("group is %s", got)
	}
}

// Kafka can add partitions to the offsets topic, and then no longer finds the groups that have moved.
func TestRecordsInAnotherPartitionThanTheGroupsAreIgnored(t *testing.T) {
	b := newBench(t, func(c *Config) { c.OffsetsTopicPartitions = 1 })
	b.txnCommit(1, 0, 7)
	b.txnCommit(2, 1, 7)
	b.endTxn(1, true)
	b.cfg.OffsetsTopicPartitions = 2 // g moves to partition 1
	b.restart()
	b.wantOffsets(0, -1, -1)
	b.wantOffsets(1, -1, -1) // its marker goes to the old partition, so it must not be pending in the new one
	if groups := b.listed(); len(groups) > 0 {
		t.Errorf("groups %v", groups)
	}
}
