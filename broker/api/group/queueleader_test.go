package group

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// newQueueBench returns a bench whose topic t1 names the group g in retention.consumed.groups.
func newQueueBench(t *testing.T, change ...func(*Config)) *bench {
	b := newImageBench(t, nil, change...)
	b.changeImage(&meta.ConfigRecord{Resource: meta.Resource{Type: meta.TopicResource, Name: "t1"}, Key: "retention.consumed.groups", Value: new("g")})
	return b
}

func (b *bench) raise(c server.Client, offset int64) (code int16) {
	b.s.OffsetCommit(c, NewRaiseRequest("g", b.image.Topic("t1").ID, 0, offset, -1), func(resp *kmsg.OffsetCommitResponse) {
		code = resp.Topics[0].Partitions[0].ErrorCode
	})
	b.settle()
	return code
}

func TestOffsetsInATopicThatNamesTheGroupDoNotExpire(t *testing.T) {
	b := newQueueBench(t, retention(2))
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.commit(commitRequest("g", "", -1, "t2", 0, 5))
	b.advance(3 * time.Minute)
	b.expire()
	if named, other := b.committed("g", "t1", 0), b.committed("g", "t2", 0); named != 5 || other != -1 {
		t.Fatalf("offsets %d and %d, want 5 and -1", named, other)
	}
}

func TestOnlyANodeRaisesTheOffsetOfAGroupWithMembers(t *testing.T) {
	b, node := newQueueBench(t), server.Client{}
	ids, generation := b.stable("g", 1)
	wantCode(t, "without an offset", b.raise(node, 7), kerr.UnstableOffsetCommit.Code)
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 5))
	wantCode(t, "by a client", b.raise(b.client(), 7), kerr.UnknownMemberID.Code)
	wantCode(t, "backwards", b.raise(node, 4), kerr.UnstableOffsetCommit.Code)
	wantCode(t, "forward", b.raise(node, 7), 0)
	b.restart()
	if got := b.committed("g", "t1", 0); got != 7 {
		t.Fatalf("offset %d", got)
	}
}

func TestARaiseDoesNotOvertakeAnotherCommit(t *testing.T) {
	b, node := newQueueBench(t), server.Client{}
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.txnCommit(1, 0, 10)
	wantCode(t, "during a transaction", b.raise(node, 7), kerr.UnstableOffsetCommit.Code)
	b.endTxn(1, true)

	b.s.OffsetCommit(b.client(), commitRequest("g", "", -1, "t1", 0, 20), func(*kmsg.OffsetCommitResponse) {})
	wantCode(t, "during a write", b.raise(node, 15), kerr.UnstableOffsetCommit.Code)
	b.wantOffsets(0, 20, 20)
}

func TestANodeLearnsWhichNamedGroupsHaveMoved(t *testing.T) {
	b := newQueueBench(t)
	var cursor MoveCursor
	want := func(c server.Client, wantAll bool, wantMoved ...MoveKey) {
		t.Helper()
		var resp kmsg.Response
		b.s.OffsetFetch(c, cursor.Request().(*kmsg.OffsetFetchRequest), func(r *kmsg.OffsetFetchResponse) { resp = r })
		if moved, all := cursor.Advance(resp); all != wantAll || !slices.Equal(moved, wantMoved) {
			t.Fatalf("moved %v, all %v", moved, all)
		}
	}
	node := server.Client{}
	want(node, true)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.commit(commitRequest("g", "", -1, "t2", 0, 5))
	b.commit(commitRequest("other", "", -1, "t1", 0, 5))
	want(node, false, MoveKeyOf("g", "t1"))
	want(node, false)
	b.restart()
	want(node, true)
	want(b.client(), true) // the answer of a broker that does not know the request
}
