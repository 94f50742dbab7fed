package group

import (
	"testing"
	"time"

	"millrace/replication/isr"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// newReplicatedBench returns a bench whose offsets topic has one partition, with replicas on other brokers.
func newReplicatedBench(t *testing.T) *bench {
	b := newBench(t, func(c *Config) { c.OffsetsTopicPartitions = 1 })
	b.disk.replicated = true
	return b
}

// confirmedFetch sends an OffsetFetch for partition 0 of t1 and lets the followers respond.
func (b *bench) confirmedFetch(group string) (offset int64, code int16) {
	b.t.Helper()
	f := b.fetchAsync(fetchRequest("t1", 0, group))
	b.settle()
	g := f.get().Groups[0]
	if g.ErrorCode != 0 {
		return -1, g.ErrorCode
	}
	return g.Topics[0].Partitions[0].Offset, 0
}

func (b *bench) wantFetch(group string, wantOffset int64, wantCode int16) {
	b.t.Helper()
	if offset, code := b.confirmedFetch(group); offset != wantOffset || code != wantCode {
		b.t.Fatalf("OffsetFetch: offset %d, error code %d; want %d, %d", offset, code, wantOffset, wantCode)
	}
}

func commitCode(f *future[*kmsg.OffsetCommitResponse]) int16 {
	return f.get().Topics[0].Partitions[0].ErrorCode
}

// The predecessor has acknowledged a commit that is above the new leader's high watermark.
func TestNewLeaderWaitsForItsUncommittedTail(t *testing.T) {
	b := newReplicatedBench(t)
	ids, generation := b.stable("g", 2)
	wantCode(t, "commit", b.commit(commitRequest("g", ids[0], generation, "t1", 0, 5)), 0)
	wantCode(t, "commit", b.commit(commitRequest("g", ids[0], generation, "t1", 0, 6)), 0)
	b.elect(false)
	p := b.disk.partitions[0]
	last := len(p.batches) - 1
	p.next, p.tail, p.batches = p.batches[last].BaseOffset(), p.batches[last:], p.batches[:last:last]

	b.disk.hold = true
	b.elect(true)
	b.advance(time.Minute) // longer than the members' sessions
	b.wantFetch("g", -1, 14)
	b.disk.hold = false
	b.settle()
	b.wantFetch("g", 6, 0)
	b.advance(9 * time.Second)
	for _, id := range ids {
		wantCode(t, "Heartbeat in the old generation", b.heartbeat("g", id, generation), 0)
	}
}

func TestWriteOfAnEndedLeadershipIsFenced(t *testing.T) {
	b := newReplicatedBench(t)
	b.disk.hold = true
	first := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 5))
	queued := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 6))
	b.disk.elect(false) // the Service hears of neither change
	b.disk.elect(true)
	b.disk.hold = false
	b.settle()
	first.get()
	wantCode(t, "the queued commit", commitCode(queued), 16)
	b.wantFetch("g", 5, 0)
}

func TestRequestsNoticeTheEndOfALeadership(t *testing.T) {
	b := newReplicatedBench(t)
	ids, generation := b.stable("g", 1)
	b.disk.elect(false)
	wantCode(t, "Heartbeat", b.heartbeat("g", ids[0], generation), 16)
	if groups := b.listed(); len(groups) > 0 {
		t.Errorf("groups %v are listed by a broker that leads nothing", groups)
	}
}

// A broker that was paused or cut off believes that it leads, but no follower accepts its records.
func TestDeposedLeaderServesNoOffsets(t *testing.T) {
	b := newReplicatedBench(t)
	wantCode(t, "commit", b.commit(commitRequest("g", "", -1, "t1", 0, 5)), 0)
	b.disk.hold = true
	early := b.fetchAsync(fetchRequest("t1", 0, "g"))
	b.advance(4 * time.Second)
	late := b.fetchAsync(fetchRequest("t1", 0, "unknown group"))
	if early.done() || late.done() {
		t.Fatal("OffsetFetch was answered without the followers")
	}
	b.advance(time.Second)
	wantCode(t, "OffsetFetch that timed out", early.get().Groups[0].ErrorCode, 15)
	b.elect(false)
	b.disk.abandonWaiting(isr.ErrNotLeader)
	wantCode(t, "OffsetFetch when the leadership ends", late.get().Groups[0].ErrorCode, 16)
}

func TestOffsetFetchesShareAWriteThatChangesNothing(t *testing.T) {
	b := newReplicatedBench(t)
	var fetches []*future[*kmsg.OffsetFetchResponse]
	for range 100 {
		fetches = append(fetches, b.fetchAsync(fetchRequest("t1", 0, "g", "h")))
	}
	b.settle()
	for _, f := range fetches {
		wantCode(t, "OffsetFetch", f.get().Groups[1].ErrorCode, 0)
	}
	if n := b.disk.partitions[0].next; n != 2 {
		t.Errorf("%d records, want one for the first fetch and one for all others", n)
	}
	b.restart()
	if groups := b.listed(); len(groups) > 0 || b.liveKeys(0) > 0 {
		t.Errorf("groups %v, %d live keys", groups, b.liveKeys(0))
	}
}

func TestWriteWithUnknownOutcomeReloadsThePartition(t *testing.T) {
	for _, cause := range []error{kerr.RequestTimedOut, isr.ErrNotEnoughReplicasAfterAppend} {
		b := newReplicatedBench(t)
		b.disk.hold = true
		unknown := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 5))
		queued := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 6))
		b.disk.abandonWaiting(cause)
		wantCode(t, "the commit in the log", commitCode(unknown), 15)
		wantCode(t, "the queued commit", commitCode(queued), 15)
		b.wantFetch("g", -1, 14)
		b.disk.hold = false
		b.settle()
		b.wantFetch("g", 5, 0)
	}
}

func TestTooFewReplicasRefuseAWriteWithoutAReload(t *testing.T) {
	b := newReplicatedBench(t)
	b.disk.partitions[0].readErr = errDisk // a load would fail
	b.disk.fail = isr.ErrNotEnoughReplicas
	wantCode(t, "commit", b.commit(commitRequest("g", "", -1, "t1", 0, 5)), 15)
	b.disk.fail = nil
	b.wantFetch("g", -1, 0)
}

func TestUnloadAnswersParkedRequestsAndStopsTimers(t *testing.T) {
	b := newReplicatedBench(t)
	joining, _ := b.stable("joining", 2)
	syncing, _ := b.stable("syncing", 2)
	join := b.joinAsync(joinRequest("joining", joining[0]))
	b.joinAsync(joinRequest("syncing", syncing[0]))
	generation := b.join(joinRequest("syncing", syncing[1])).Generation
	sync := b.syncAsync("syncing", syncing[1], generation, nil)
	b.newID("pending")
	if join.done() || sync.done() {
		t.Fatal("the requests are not parked")
	}
	b.elect(false)
	wantCode(t, "JoinGroup", join.get().ErrorCode, 16)
	wantCode(t, "SyncGroup", sync.get().ErrorCode, 16)
	if wait, any := b.s.Timers().Fire(); any {
		t.Errorf("a timer is due in %v", wait)
	}
}

func TestFindCoordinatorNamesTheLeader(t *testing.T) {
	b := newReplicatedBench(t)
	b.elect(false)
	if got, ok := b.s.Find("g", "EXTERNAL"); !ok || got.ID != 8 || got.Host != "EXTERNAL.other" || got.Port != 9094 {
		t.Errorf("coordinator %+v, found: %v", got, ok)
	}
	b.disk.opening = map[int32]bool{0: true}
	if got, ok := b.s.Find("g", "EXTERNAL"); ok {
		t.Errorf("without a leader: %+v", got)
	}
}

func TestOffsetsOfTopicsDeletedWithoutACoordinatorAreRemoved(t *testing.T) {
	b := newReplicatedBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.commit(commitRequest("g", "", -1, "t2", 0, 5))
	b.elect(false)
	delete(b.disk.topics, "t1")
	b.disk.topics["t2"] = fakeTopic{[16]byte{12}, 4} // deleted and created again
	b.elect(true)
	b.settle()
	if n := b.liveKeys(0); n != 0 {
		t.Errorf("%d offsets are left in the log", n)
	}
}

func TestALateDeletionNoticeKeepsTheOffsetsOfTheRecreatedTopic(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.disk.topics["t1"] = fakeTopic{[16]byte{11}, 4}
	b.disk.hold = true
	b.commitAsync(commitRequest("g", "", -1, "t1", 0, 7))
	b.s.TopicsDeleted("t1")
	b.disk.hold = false
	b.settle()
	b.wantFetch("g", 7, 0)
}
