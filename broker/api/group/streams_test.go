package group

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStreamsTasksMoveOnlyAfterTheyAreGivenUp(t *testing.T) {
	b := newStreamsBench(t)
	b.setGroupConfig("g", "streams.num.standby.replicas", "1")
	first := b.thread("a").beat().want("active [0 1 2 3]")
	second := b.thread("b").beat().want("standby [0 1]")
	first.beat().want("active [0 1] standby [2 3]")
	second.beat().want("standby [0 1]")
	b.wantState("Reconciling")
	first.beat()
	second.beat().want("active [2 3] standby [0 1]")
	b.wantState("Stable")
	first.beat().wantEndpoints("a[0 1] b[2 3]")

	first.leave(leaveEpoch)
	second.beat().want("active [0 1 2 3]").wantEndpoints("b[0 1 2 3]")
}

func TestStreamsAssignmentIsDelayed(t *testing.T) {
	b := newStreamsBench(t)
	b.setGroupConfig("g", "streams.initial.rebalance.delay.ms", "3000")
	b.setGroupConfig("g", "streams.assignment.interval.ms", "1000")
	first, second := b.thread("a").beat().want("status 5"), b.thread("b").beat().want("status 5")
	b.advance(3 * time.Second)
	first.beat().want("active [0 2]")
	second.beat().want("active [1 3]")

	b.setGroupConfig("g", "streams.num.standby.replicas", "1")
	first.beat().want("active [0 2] status 5")
	b.advance(time.Second)
	first.beat().want("active [0 2] standby [1 3]")
}

func TestStreamsGroupWaitsForItsTopics(t *testing.T) {
	b := newStreamsBench(t)
	var asked []kmsg.CreateTopicsRequestTopic
	b.s.opts.CreateTopics = func(_ server.Client, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
		asked = append(asked, req.Topics...)
		return &kmsg.CreateTopicsResponse{Topics: []kmsg.CreateTopicsResponseTopic{
			{Topic: "changelog", ErrorCode: kerr.InvalidConfig.Code, ErrorMessage: new("bad config")},
		}}
	}
	c := b.thread("a")
	sub := &c.next.Topology.Subtopologies[0]
	sub.SourceTopics[0], sub.StateChangelogTopics[0].Topic = "input", "changelog"
	c.beat().want("status 1")
	b.wantState("NotReady")

	b.createTopic("input", [16]byte{4}, 2)
	c.beat().beat().want("status 3")
	b.runSpawned()
	if detail := c.beat().last.Status[0].StatusDetail; !strings.HasSuffix(detail, "failed to create changelog: bad config") {
		t.Fatalf("the status says %q", detail)
	}
	b.runSpawned()
	if len(asked) != 1 || asked[0].Topic != "changelog" || asked[0].NumPartitions != 2 || asked[0].ReplicationFactor != -1 {
		t.Fatalf("asked to create %+v", asked)
	}
	b.advance(creationRetryDelay)
	c.beat()
	b.runSpawned()
	if len(asked) != 2 {
		t.Fatalf("%d attempts after the pause", len(asked))
	}
	b.createTopic("changelog", [16]byte{5}, 2)
	c.beat().want("active [0 1]")

	b.growTopic("input", 3)
	c.beat().want("status 2")
	b.growTopic("changelog", 3)
	c.beat().want("active [0 1 2]")
}

func TestStreamsMembersTimeOut(t *testing.T) {
	b := newStreamsBench(t)
	slow, second := b.thread("a").beat(), b.thread("b").beat()
	slow.send() // is told to give up two tasks
	b.advance(19 * time.Second)
	slow.send()
	b.advance(time.Second)
	wantCode(t, "heartbeat after the rebalance timeout", slow.send().ErrorCode, kerr.UnknownMemberID.Code)
	second.beat().want("active [0 1 2 3]")
	b.advance(45 * time.Second)
	b.wantState("Empty")
}

func TestStreamsMemberGetsALostAssignmentAgain(t *testing.T) {
	b := newStreamsBench(t)
	first, second := b.thread("a"), b.thread("b")
	b.converge(first, second)
	first.leave(leaveEpoch)
	b.disk.fail = errDisk
	if second.send().ErrorCode == 0 {
		t.Fatal("the assignment was sent although it was not written")
	}
	b.disk.fail = nil
	second.send()
	second.beat().want("active [0 1 2 3]")
}

func TestStaticStreamsMemberKeepsItsTasksThroughARestart(t *testing.T) {
	b := newStreamsBench(t)
	first, second, restarted := b.thread("a"), b.thread("b"), b.thread("c")
	first.next.InstanceID, restarted.next.InstanceID, restarted.next.ProcessID = new("i"), new("i"), first.next.ProcessID
	b.converge(first, second)
	epoch := b.described().Epoch
	wantCode(t, "join while the instance runs", restarted.send().ErrorCode, kerr.UnreleasedInstanceID.Code)
	first.leave(staticLeaveEpoch)
	b.failOver()
	restarted.beat().want("active [0 1]")
	second.beat().wantEndpoints("b[2 3] c[0 1]")
	if got := b.described().Epoch; got != epoch {
		t.Errorf("the group epoch went from %d to %d", epoch, got)
	}
}

func TestStreamsGroupFailsOverInTheMiddleOfARebalance(t *testing.T) {
	b := newStreamsBench(t)
	b.setGroupConfig("g", "streams.num.standby.replicas", "1")
	first, second := b.thread("a").beat(), b.thread("b").beat()
	first.beat()
	before := b.described()
	b.failOver()
	second.beat().want("standby [0 1]")
	if after := b.described(); !reflect.DeepEqual(before, after) {
		t.Fatalf("before: %+v\nafter: %+v", before, after)
	}
	b.converge(first, second)
	first.want("active [0 1] standby [2 3]").wantEndpoints("a[0 1] b[2 3]")
}

func TestStreamsCommitsNeedTheTaskSinceTheirEpoch(t *testing.T) {
	b := newStreamsBench(t)
	first, second := b.thread("a").beat(), b.thread("b")
	old := first.next.MemberEpoch
	b.converge(first, second)
	b.failOver()
	for _, c := range []struct {
		member           string
		epoch, partition int32
		want, wantInTxn  int16
	}{
		{"a", first.next.MemberEpoch, 0, 0, 0},
		{"a", old, 0, 0, 0},
		{"a", old, 3, kerr.StaleMemberEpoch.Code, kerr.IllegalGeneration.Code},
		{"b", old, 3, kerr.StaleMemberEpoch.Code, kerr.IllegalGeneration.Code},
		{"c", old, 0, kerr.UnknownMemberID.Code, kerr.UnknownMemberID.Code},
	} {
		wantCode(t, "commit of "+c.member, b.commit(commitRequest("g", c.member, c.epoch, "t1", c.partition, 5)), c.want)
		r := txnRequest(1, c.partition, 6)
		r.MemberID, r.Generation = c.member, c.epoch
		wantCode(t, "transactional commit of "+c.member, b.txnCommitAsync(r).get(), c.wantInTxn)
	}
	b.endTxn(1, true)
	b.wantOffsets(0, 6, 6)
	b.wantOffsets(3, -1, -1)
}

func TestStreamsApplicationShutsDown(t *testing.T) {
	b := newStreamsBench(t)
	first, second := b.thread("a").beat(), b.thread("b").beat()
	second.next.ShutdownApplication = true
	second.leave(leaveEpoch)
	first.beat().want("active [0 1 2 3] status 4").leave(leaveEpoch)
	b.thread("a").beat().want("active [0 1 2 3]")
}

func TestStreamsStatusesOfAMember(t *testing.T) {
	b := newStreamsBench(t)
	b.setGroupConfig("g", "streams.rack.aware.assignment.tags", "zone")
	first := b.thread("a")
	first.next.Topology.Epoch, first.next.ClientTags = 1, []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "z"}}
	first.beat().want("active [0 1 2 3]")
	b.thread("b").beat().want("status 0 status 6")
}

func TestOnlyAnEmptyGroupChangesBetweenClassicAndStreams(t *testing.T) {
	b := newStreamsBench(t)
	ids, generation := b.stable("g", 1)
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 5))
	c := b.thread("a")
	wantCode(t, "join a running classic group", c.send().ErrorCode, kerr.GroupIDNotFound.Code)
	b.leave("g", named(ids[0]))
	c.beat()
	b.failOver()
	c.beat().want("active [0 1 2 3]")
	wantCode(t, "classic join", b.join(joinRequest("g", "")).ErrorCode, kerr.InconsistentGroupProtocol.Code)
	c.leave(leaveEpoch)
	b.stable("g", 1)
	b.failOver()
	if state, offset := b.state("g"), b.committed("g", "t1", 0); state != "Stable" || offset != 5 {
		t.Errorf("the classic group has state %s and offset %d", state, offset)
	}
}

func TestDeletedStreamsGroupAcceptsANewTopology(t *testing.T) {
	b := newStreamsBench(t)
	first, changed := b.thread("a").beat(), b.thread("b")
	changed.next.Topology.Subtopologies[0].StateChangelogTopics = nil
	wantCode(t, "join with another topology", changed.send().ErrorCode, kerr.InvalidRequest.Code)
	wantCode(t, "delete", b.deleteGroups("g")[0].ErrorCode, kerr.NonEmptyGroup.Code)
	first.leave(leaveEpoch)
	wantCode(t, "delete", b.deleteGroups("g")[0].ErrorCode, 0)
	b.failOver()
	wantCode(t, "describe", b.described().ErrorCode, kerr.GroupIDNotFound.Code)
	changed.beat().want("active [0 1 2 3]")
}

func TestOversizedStreamsHeartbeatsCreateNoGroup(t *testing.T) {
	b := newStreamsBench(t)
	c, large := b.thread("a"), strings.Repeat("x", 600<<10)
	c.next.ProcessID = &large
	wantCode(t, "large process ID", c.send().ErrorCode, kerr.InvalidRequest.Code)
	c = b.thread("a")
	c.next.Topology.Subtopologies[0].StateChangelogTopics[0].Configs = []kmsg.TopicInfoConfig{{Key: "k", Value: large}}
	wantCode(t, "large topology", c.send().ErrorCode, kerr.StreamsInvalidTopology.Code)
	wantCode(t, "describe", b.described().ErrorCode, kerr.GroupIDNotFound.Code)
}

func TestAStreamsMemberLearnsAtOnceThatItMayNotCreateATopic(t *testing.T) {
	b := newStreamsBench(t)
	allowed, attempts := false, 0
	b.s.opts.MayCreate = func(server.Client, string) bool { return allowed }
	b.s.opts.CreateTopics = func(server.Client, *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
		attempts++
		return &kmsg.CreateTopicsResponse{}
	}
	c := b.thread("a")
	c.next.Topology.Subtopologies[0].StateChangelogTopics[0].Topic = "changelog"
	const want = "Internal topics are missing: changelog; Unauthorized to CREATE on topics changelog."
	if got := c.beat().want("status 3").last.Status[0].StatusDetail; got != want {
		t.Fatalf("the status says %q, want %q", got, want)
	}
	allowed = true
	c.beat()
	b.runSpawned()
	if attempts != 1 {
		t.Fatalf("%d attempts to create the topic, want one as soon as it is allowed", attempts)
	}
}
