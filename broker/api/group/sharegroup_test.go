package group

import (
	"encoding/hex"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group/assign"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/meta"
	"millrace/net/fair"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareBench is a bench with the topic "t", and with share coordinators that answer when the test tells them to.
type shareBench struct {
	*bench
	ShareState // the methods that are not called

	calls        []func(*kerr.Error)
	confirm      func(func(*kerr.Error)) // of the latest deletion
	startOffsets map[int32]int64         // the share state, by partition
}

var sharedTopic = meta.ID{9}

func newShareBench(t *testing.T, props map[string]string) *shareBench {
	b := &shareBench{bench: newImageBench(t, props), startOffsets: map[int32]int64{}}
	b.s.opts.ShareState = b
	b.createTopic("t", sharedTopic, 2)
	return b
}

func (b *shareBench) hold(effect func(), done func(*kerr.Error)) {
	b.calls = append(b.calls, func(err *kerr.Error) {
		if err == nil {
			effect()
		}
		done(err)
	})
}

func (b *shareBench) Initialize(k sharestate.Key, _ fair.User, _ int32, startOffset int64, done func(*kerr.Error)) {
	b.hold(func() { b.startOffsets[k.Partition] = startOffset }, done)
}

func (b *shareBench) Delete(k sharestate.Key, confirm func(func(*kerr.Error)), done func(*kerr.Error)) {
	b.confirm = confirm
	b.hold(func() { delete(b.startOffsets, k.Partition) }, done)
}

// answer ends the waiting calls, one for each result.
func (b *shareBench) answer(results ...*kerr.Error) {
	b.t.Helper()
	b.settle()
	calls := b.calls
	b.calls = nil
	if len(calls) != len(results) {
		b.t.Fatalf("%d calls to share coordinators, want %d", len(calls), len(results))
	}
	for i, end := range calls {
		end(results[i])
	}
	b.settle()
}

func (b *shareBench) failOver() {
	b.elect(true)
	b.settle()
}

func (b *shareBench) beat(member string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatResponse {
	b.t.Helper()
	f := &future[*kmsg.ShareGroupHeartbeatResponse]{t: b.t, what: "ShareGroupHeartbeat"}
	b.s.ShareGroupHeartbeat(b.client(), &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}, f.set)
	b.settle()
	return f.get()
}

// want sends a full heartbeat, checks the interval and the partitions in the response, and returns the member epoch.
func (b *shareBench) want(member string, epoch, intervalMs int32, partitions ...int32) int32 {
	b.t.Helper()
	resp := b.beat(member, epoch, "t")
	wantCode(b.t, "heartbeat", resp.ErrorCode, 0)
	var got []int32
	for _, t := range resp.Assignment.TopicPartitions {
		got = append(got, t.Partitions...)
	}
	if resp.HeartbeatIntervalMillis != intervalMs || !slices.Equal(got, partitions) {
		b.t.Fatalf("member %s has %v and the interval %d, want %v and %d", member, got, resp.HeartbeatIntervalMillis, partitions, intervalMs)
	}
	return resp.MemberEpoch
}

// startMember makes "a" the only member, with both partitions.
func (b *shareBench) startMember() int32 {
	b.t.Helper()
	epoch := b.want("a", 0, shortHeartbeatIntervalMs)
	b.answer(nil, nil)
	return b.want("a", epoch, 5000, 0, 1)
}

func (b *shareBench) wantStartOffsets(want ...int64) {
	b.t.Helper()
	var got []int64
	for p := range int32(len(b.startOffsets)) {
		got = append(got, b.startOffsets[p])
	}
	if !slices.Equal(got, want) {
		b.t.Fatalf("start offsets %v, want %v", got, want)
	}
}

func (b *shareBench) alter(offset int64) *future[*kmsg.AlterShareGroupOffsetsResponse] {
	f := &future[*kmsg.AlterShareGroupOffsetsResponse]{t: b.t, what: "AlterShareGroupOffsets"}
	b.s.AlterShareGroupOffsets(b.client(), &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}},
	}}, f.set)
	b.settle()
	return f
}

// deleteGroup deletes "g", with the given results of its calls.
func (b *shareBench) deleteGroup(results ...*kerr.Error) int16 {
	b.t.Helper()
	f := &future[*kmsg.DeleteGroupsResponse]{t: b.t, what: "DeleteGroups"}
	b.s.DeleteGroups(b.client(), &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, f.set)
	b.answer(results...)
	return f.get().Groups[0].ErrorCode
}

func TestShareMembersGetTheirPartitionsPromptly(t *testing.T) {
	b := newShareBench(t, nil)
	a := b.startMember() // without any time passing
	second := b.want("b", 0, shortHeartbeatIntervalMs)
	b.advance(time.Second) // the assignment interval
	b.want("b", second, 5000, 1)
	b.want("a", a, 5000, 0)
	b.answer()
}

func TestShareStateIsNotInitializedAgainAfterAFailover(t *testing.T) {
	b := newShareBench(t, nil)
	epoch := b.startMember()
	b.failOver()
	if got := b.want("a", epoch, 5000, 0, 1); got != epoch {
		t.Errorf("the epoch went from %d to %d", epoch, got)
	}
	b.answer()

	b.growTopic("t", 3)
	b.advance(time.Second)
	epoch = b.want("a", epoch, shortHeartbeatIntervalMs, 0, 1)
	b.answer(nil)
	b.want("a", epoch, 5000, 0, 1, 2)
	b.wantStartOffsets(-1, -1, 0)
}

func TestInterruptedShareInitializationIsRepeated(t *testing.T) {
	b := newShareBench(t, nil)
	epoch := b.want("a", 0, shortHeartbeatIntervalMs)
	b.failOver()
	b.answer(nil, nil) // too late for the previous coordinator
	b.want("a", epoch, shortHeartbeatIntervalMs)
	b.answer(nil, kerr.CoordinatorNotAvailable)
	b.want("a", epoch, 5000)
	b.answer()
	b.advance(initializeBackoff)
	b.want("a", epoch, 5000)
	b.answer(nil, nil)
	b.want("a", epoch, 5000, 0, 1)
	b.wantStartOffsets(-1, -1)
}

func TestShareMemberCannotJoinDuringAReset(t *testing.T) {
	b := newShareBench(t, nil)
	b.want("a", 0, shortHeartbeatIntervalMs)
	b.beat("a", leaveEpoch)
	altered := b.alter(7)
	b.answer(nil, nil) // the initialization, for which the reset has waited
	wantCode(t, "join", b.beat("a", 0, "t").ErrorCode, kerr.CoordinatorLoadInProgress.Code)
	b.answer(nil)
	wantCode(t, "alter", altered.get().ErrorCode, 0)
	b.want("a", 0, 5000, 0, 1)
	b.wantStartOffsets(7, -1)
}

func TestWaitingShareOperationsAreAnsweredAtAFailover(t *testing.T) {
	b := newShareBench(t, nil)
	running, queued := b.alter(1), b.alter(2)
	b.failOver()
	b.answer(nil)
	wantCode(t, "running", running.get().ErrorCode, kerr.NotCoordinator.Code)
	wantCode(t, "queued", queued.get().ErrorCode, kerr.CoordinatorNotAvailable.Code)
}

func TestShareGroupIsDeletedOnlyAfterItsState(t *testing.T) {
	b := newShareBench(t, nil)
	b.startMember()
	wantCode(t, "with a member", b.deleteGroup(), kerr.NonEmptyGroup.Code)
	b.advance(45 * time.Second) // the session timeout
	wantCode(t, "first attempt", b.deleteGroup(nil, kerr.CoordinatorNotAvailable), kerr.CoordinatorNotAvailable.Code)
	b.failOver()
	wantCode(t, "second attempt", b.deleteGroup(nil, nil), 0)
	b.wantStartOffsets()
	b.failOver()
	wantCode(t, "third attempt", b.deleteGroup(), kerr.GroupIDNotFound.Code)
}

func TestReplacedCoordinatorMayNotRepeatADeletion(t *testing.T) {
	b := newShareBench(t, nil)
	b.startMember()
	b.beat("a", leaveEpoch)
	b.s.DeleteGroups(b.client(), &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, func(*kmsg.DeleteGroupsResponse) {})
	b.settle()
	confirm := func() *kerr.Error {
		f := &future[*kerr.Error]{t: t, what: "confirmation"}
		b.confirm(f.set)
		b.settle()
		return f.get()
	}
	if err := confirm(); err != nil {
		t.Errorf("before the failover: %v", err)
	}
	b.failOver()
	if err := confirm(); err != kerr.NotCoordinator {
		t.Errorf("after the failover: %v", err)
	}
	b.answer(kerr.NotCoordinator, kerr.NotCoordinator)
}

func TestShareGroupExpiresOnlyWithoutState(t *testing.T) {
	b := newShareBench(t, nil)
	b.startMember()
	groups := func() int {
		b.advance(365 * 24 * time.Hour)
		b.s.expireOffsets()
		b.settle()
		return b.s.Stats().Types[ShareType]
	}
	if groups() != 1 {
		t.Fatal("the group has expired with its state")
	}
	b.changeImage(&meta.RemoveTopicRecord{ID: sharedTopic})
	if groups() != 0 {
		t.Fatal("the group has outlived its only topic")
	}
}

func TestBadShareHeartbeatsAreRefused(t *testing.T) {
	b := newShareBench(t, map[string]string{"group.share.max.size": "1"})
	wantCode(t, "no group", b.beat("a", 3).ErrorCode, kerr.GroupIDNotFound.Code)
	epoch := b.startMember()
	wantCode(t, "no subscription", b.beat("b", 0).ErrorCode, kerr.InvalidRequest.Code)
	wantCode(t, "huge subscription", b.beat("a", epoch, strings.Repeat("x", 1<<20)).ErrorCode, kerr.UnknownServerError.Code)
	wantCode(t, "static leave", b.beat("a", staticLeaveEpoch).ErrorCode, kerr.InvalidRequest.Code)
	wantCode(t, "unknown member", b.beat("b", epoch).ErrorCode, kerr.UnknownMemberID.Code)
	wantCode(t, "future epoch", b.beat("a", epoch+1).ErrorCode, kerr.FencedMemberEpoch.Code)
	wantCode(t, "full group", b.beat("b", 0, "t").ErrorCode, kerr.GroupMaxSizeReached.Code)
	wantCode(t, "offset commit", b.commit(commitRequest("g", "a", epoch, "t1", 0, 1)), kerr.GroupIDNotFound.Code)
	b.want("a", epoch, 5000, 0, 1)
}

// The records were serialized by the classes of Kafka 4.4.
func TestShareGroupRecordsAreKafkas(t *testing.T) {
	kafka := [][2]string{
		{"000b000167", "000000000003000000000000000400"},
		{"000a00016700016d", "000002720263032f6802027400"},
		{"000d00016700016d", "000002020000000000000000000000000000000300000000000000010000"},
		{"000c000167", "0000000000030100080000000000000005"},
		{"000e00016700016d", "000000000003000000020002020000000000000000000000000000000300000000000000010000"},
		{"000f000167", "0000020200000000000000000000000000000002740200000002000202000000000000000000000000000000027403000000000000000100020300000000000000000000000000000002750000"},
	}
	b := newShareBench(t, nil)
	sh := b.s.Machines()[coordinator.PartitionFor("g", b.cfg.OffsetsTopicPartitions)]
	for _, r := range kafka {
		key, _ := hex.DecodeString(r[0])
		value, _ := hex.DecodeString(r[1])
		if err := sh.replay(key, value); err != nil {
			t.Fatal(err)
		}
	}
	g := sh.groups["g"].membership.(*shareGroup)
	m, stored := g.members["m"], g.stored[meta.ID{2}]
	if both := (assign.Assignment{{2}: {0, 1}}); g.epoch != 3 || m.previousEpoch != 2 || *m.rack != "r" || !m.assigned.Equal(both) ||
		!m.target.Equal(both) || stored.leadingInitialized() != 2 || !g.stored[meta.ID{3}].deleting {
		t.Errorf("loaded %+v, %+v and %+v", g, m, stored)
	}
	g.mark(groupPart | assignmentPart)
	g.markMember(m, memberPart|targetPart|currentPart)
	var written [][2]string
	for _, r := range append(g.encodeMarked(), g.record(extraPart, "", g.stored.encode(newValue()))) {
		written = append(written, [2]string{hex.EncodeToString(r.Key), hex.EncodeToString(r.Value)})
	}
	if !slices.Equal(written, kafka) {
		t.Errorf("wrote %v", written)
	}
}

func TestANewTopicOfAShareGroupTakesOneEpoch(t *testing.T) {
	b := newShareBench(t, nil)
	epoch := b.beat("a", 0, "new").MemberEpoch
	b.createTopic("new", meta.ID{10}, 1)
	b.beat("a", epoch)
	b.answer(nil)
	if resp := b.beat("a", epoch); resp.MemberEpoch != epoch+1 || resp.Assignment == nil || len(resp.Assignment.TopicPartitions) != 1 {
		t.Fatalf("got epoch %d and %+v, want the topic in epoch %d", resp.MemberEpoch, resp.Assignment, epoch+1)
	}
}
