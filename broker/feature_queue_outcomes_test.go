//go:build long

package broker_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/broker/api/share/outcome"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/queue/trace"
	"millrace/segment/batch"
)

// awaitTraces waits until the offsets from 0 on have the given states in the group, each with its reason.
func (q *shareQueue) awaitTraces(want ...string) {
	q.t.Helper()
	broker := q.client().SeedBrokers()[0]
	var got []string
	for ; !slices.Equal(got, want); time.Sleep(5 * time.Millisecond) {
		if q.ctx.Err() != nil {
			q.t.Fatalf("the states are %q, want %q", got, want)
		}
		got = nil
		for offset := range int64(len(want)) {
			query := trace.RecordQuery{Offset: offset, Before: trace.Newest, ShareGroups: []string{"g"}}
			a, err := trace.RecordCall.Ask(q.t.Context(), broker, "t", query)
			if err == nil {
				got = append(got, strings.TrimSpace(a.Groups[0].State+" "+a.Groups[0].Reason))
			}
		}
	}
}

// awaitCondition waits until the broker reports a condition whose message contains text.
func (q *shareQueue) awaitCondition(kind condition.Kind, text string) {
	q.t.Helper()
	client := q.client()
	q.await("a condition says: "+text, func() bool {
		return slices.ContainsFunc(conditionsSeenBy(q.t, client), func(c condition.Condition) bool {
			return c.Kind == kind && c.Severity == condition.Warning && strings.Contains(c.Message, text)
		})
	})
}

func (q *shareQueue) wantDropped(want map[outcome.Outcome]int64) {
	q.t.Helper()
	for o, n := range q.ShareStats().Dropped {
		if o := outcome.Outcome(o); (o.Lost() || o.Discarded()) && n != want[o] {
			q.t.Errorf("%d records are counted as %s, want %d", n, o, want[o])
		}
	}
}

func TestRecordsThatAGroupGivesUpAreReportedAndCanBeTraced(t *testing.T) {
	q := startShareQueue(t, nil, "queue.features", "ttl")
	q.configure("share.delivery.count.limit", "2", "share.filter", "kind IS NULL")
	q.produceWith(batch.None, time.Minute, "", "", "", "millrace.ttl.ms=1", "kind=other", "")
	a := q.member("a")
	a.join()
	a.want(a.waiting(), "0-2:1 5-5:1")
	a.ack(nil, 0, 2, ackAccept, ackReject, ackRelease)
	a.want(a.waiting(), "2-2:2")
	a.ack(nil, 2, 2, ackRelease)
	q.createDeadLetterTopic()
	a.ack(nil, 5, 5, ackReject)
	q.awaitStoredStart(6)
	q.trim(kadm.NewClient(q.client()), 6)

	q.wantDropped(map[outcome.Outcome]int64{outcome.Rejected: 1, outcome.LimitReached: 1, outcome.Expired: 1})
	for _, line := range []string{"group=g partition=t-0 offsets=1 records=1 reason=rejected", "offsets=2 records=1 reason=delivery_limit"} {
		if !q.hasLogged(line) {
			t.Errorf("the log lacks %q", line)
		}
	}
	q.awaitCondition(condition.RecordsGivenUp, `group "g" has given up 2 records of topic t`)
	want := []string{"accepted", "given_up rejected", "given_up delivery_limit", "expired", "filtered", "dead_lettered rejected"}
	q.awaitTraces(want...)
	q.Restart(t)
	q.awaitTraces(want...)
}

func TestRecordsThatAreDeletedUnderAGroupAreReported(t *testing.T) {
	for _, features := range []string{"", "priority"} {
		t.Run("features="+features, func(t *testing.T) {
			q := startShareQueue(t, nil, "queue.features", features).initialize(1, -1)
			q.produce(3)
			a := q.member("a")
			a.want(a.waiting(), "0-2:1")
			a.ack(nil, 0, 1, ackAccept, ackRelease)
			q.produce(2, 1)
			q.trim(kadm.NewClient(q.client()), 5)
			a.want(a.waiting(), "5-5:1")
			q.awaitTraces("accepted", "deleted", "acquired", "deleted", "deleted")
			a.ack(nil, 2, 2, ackAccept)
			q.wantDropped(map[outcome.Outcome]int64{outcome.Deleted: 3})
			if !q.hasLogged("offsets=1,3-4 records=3 reason=deleted") {
				t.Errorf("log: %q", q.LogLines())
			}
			a.ack(nil, 5, 5, ackAccept)
			q.produce(1)
			q.Restart(t)
			q.trim(kadm.NewClient(q.client()), 7) // while the group has no member
			q.awaitTraces("accepted", "deleted", "accepted", "deleted", "deleted", "accepted", "deleted")
		})
	}
}

func TestTraceDoesNotCallARecordAcceptedThatTheGroupNeverHad(t *testing.T) {
	q := startShareQueue(t, nil, "queue.features", "delay").initialize(1, 1)
	q.produceWith(batch.None, 0, "", "millrace.delay.ms=3600000", "")
	a := q.member("a")
	a.want(a.waiting(), "2-2:1")
	a.ack(nil, 2, 2, ackAccept)
	q.awaitTraces("finished", "passed_over", "accepted")
}

func TestTheStatusNamesAListedGroupWhosePositionIsBeyondTheLogEnd(t *testing.T) {
	q := startShareQueue(t, nil, "retention.consumed.groups", "readers")
	q.produce(1)
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 5, -1)
	admin := kadm.NewClient(q.client())
	q.await("the offset is committed", func() bool { return admin.CommitAllOffsets(q.ctx, "readers", offsets) == nil })
	q.awaitCondition("queue-retains", `the position of group "readers" was beyond the log end`)
}

func TestAShareGroupThatIsListedWhileBeyondTheLogEndIsMovedBack(t *testing.T) {
	q := startShareQueue(t, nil)
	q.produce(1)
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 3, -1)
	admin := kadm.NewClient(q.client())
	q.await("the group is moved", func() bool {
		moved, err := admin.AlterShareGroupOffsets(q.ctx, "g", offsets)
		return err == nil && moved.Error() == nil
	})
	a := q.member("a")
	a.want(a.request(), "") // loads the window
	q.setTopicConfig("retention.consumed.groups", "g")
	q.await("the group is moved back", func() bool { return q.hasLogged("its position was beyond the log end") })
	q.awaitStoredStart(0)
	q.produce(3)
	b := q.member("b")
	b.want(b.waiting(), "0-3:1")
	b.ack(nil, 0, 3, ackAccept)
	q.await("the finished records are deleted", func() bool {
		starts, _ := admin.ListStartOffsets(q.ctx, "t")
		return starts["t"][0].Offset == 4
	})
}
