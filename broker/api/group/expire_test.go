package group

import (
	"testing"
	"time"

	"millrace/broker/base/naming"
)

func retention(minutes int32) func(*Config) {
	return func(c *Config) { c.OffsetsRetentionMinutes = minutes }
}

func (b *bench) expire() {
	b.s.expireOffsets()
	b.settle()
}

// Kept while the group has members, however long ago the commit was.
func TestOffsetsStayWhileTheGroupHasMembers(t *testing.T) {
	b := newBench(t, retention(2))
	ids, generation := b.stable("g", 1)
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 5))
	for range 120 {
		b.advance(5 * time.Second)
		wantCode(t, "heartbeat", b.heartbeat("g", ids[0], generation), 0)
		b.expire()
	}
	b.restart()
	b.expire()
	if got := b.committed("g", "t1", 0); got != 5 {
		t.Fatalf("offset %d", got)
	}
}

// Retention counts from when the group turned empty, over restarts too.
func TestOffsetsExpireAfterTheGroupTurnedEmpty(t *testing.T) {
	b := newBench(t, retention(2))
	ids, generation := b.stable("g", 1)
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 5))
	for range 60 {
		b.advance(5 * time.Second)
		b.heartbeat("g", ids[0], generation)
	}
	b.leave("g", named(ids[0]))
	b.advance(119 * time.Second)
	b.expire()
	b.restart()
	if got := b.committed("g", "t1", 0); got != 5 {
		t.Fatalf("offset %d before its time", got)
	}
	b.advance(2 * time.Second)
	b.expire()
	if got := b.committed("g", "t1", 0); got != -1 {
		t.Fatalf("offset %d after its time", got)
	}
	if got := b.state("g"); got != "Dead" {
		t.Fatalf("group is %s", got)
	}
	b.restart()
	if st := b.s.Stats(); st.Offsets != 0 || st.Groups[Empty] != 0 {
		t.Fatalf("back after a restart: %+v", st)
	}
}

// An operator who resets the offsets of a long-idle group expects them to be kept.
func TestOffsetsCommittedToAnEmptyGroupGetTheFullRetention(t *testing.T) {
	b := newBench(t, retention(2))
	ids, _ := b.stable("g", 1)
	b.leave("g", named(ids[0]))
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.advance(110 * time.Second)
	b.commit(commitRequest("g", "", -1, "t1", 0, 7))
	b.advance(110 * time.Second)
	b.expire()
	if got := b.committed("g", "t1", 0); got != 7 {
		t.Fatalf("offset %d before its time", got)
	}
	b.advance(11 * time.Second)
	b.expire()
	if got := b.committed("g", "t1", 0); got != -1 {
		t.Fatalf("offset %d after its time", got)
	}
}

func TestOffsetsWithoutMembersExpireAfterTheirCommit(t *testing.T) {
	b := newBench(t, retention(2))
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.advance(100 * time.Second)
	b.commit(commitRequest("g", "", -1, "t1", 1, 6))
	b.advance(30 * time.Second)
	b.expire()
	if b.committed("g", "t1", 0) != -1 || b.committed("g", "t1", 1) != 6 {
		t.Fatal("wrong offsets expired")
	}
	b.advance(100 * time.Second)
	b.expire()
	if got := b.state("g"); got != "Dead" {
		t.Fatalf("group is %s", got)
	}
}

// A stable group of consumers loses the offsets of topics nobody consumes any more.
func TestOffsetsOfTopicsNoLongerConsumedExpire(t *testing.T) {
	b := newBench(t, retention(1))
	ids, generation := b.stable("g", 1) // consumes t1
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 5))
	b.commit(commitRequest("g", ids[0], generation, "t2", 0, 6))
	for range 13 {
		b.advance(5 * time.Second)
		b.heartbeat("g", ids[0], generation)
	}
	b.expire()
	if b.committed("g", "t1", 0) != 5 || b.committed("g", "t2", 0) != -1 {
		t.Fatal("wrong offsets expired")
	}
}

// Old clients may ask for a retention of their own.
func TestCommitWithItsOwnRetention(t *testing.T) {
	b := newBench(t, retention(1))
	r := commitRequest("g", "", -1, "t1", 0, 5)
	r.Version, r.RetentionTimeMillis = 4, 600_000
	b.commit(r)
	b.restart()
	b.advance(9 * time.Minute)
	b.expire()
	if got := b.committed("g", "t1", 0); got != 5 {
		t.Fatalf("offset %d", got)
	}
	b.advance(2 * time.Minute)
	b.expire()
	if got := b.committed("g", "t1", 0); got != -1 {
		t.Fatalf("offset %d", got)
	}
}

// A tombstone behind a commit on its way would take that commit away.
func TestExpiryDoesNotOvertakeACommit(t *testing.T) {
	b := newBench(t, retention(1))
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.advance(2 * time.Minute)
	b.disk.hold = true
	f := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 6))
	b.expire()
	b.disk.hold = false
	b.settle()
	f.get()
	b.restart()
	if got := b.committed("g", "t1", 0); got != 6 {
		t.Fatalf("offset %d", got)
	}
}

func TestOffsetsExpireByTheExpiryClock(t *testing.T) {
	b := newBench(t, retention(2))
	expiry := b.clock
	b.s.opts.ExpiryMs = func() int64 { return expiry.UnixMilli() }
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.advance(10 * 365 * 24 * time.Hour) // the wall clock leaps
	b.expire()
	if got := b.committed("g", "t1", 0); got != 5 {
		t.Fatalf("offset %d before its time", got)
	}
	expiry = b.clock
	b.expire()
	if got := b.committed("g", "t1", 0); got != -1 {
		t.Fatalf("offset %d after its time", got)
	}
}

func TestTheProgressOfARedriveDoesNotExpire(t *testing.T) {
	b := newBench(t, retention(2))
	req := commitRequest("millrace-redrive.t1", "", -1, "t1", 0, 5)
	req.UnknownTags.Set(naming.CheckedTag, []byte{1})
	b.commit(req)
	b.advance(3 * time.Minute)
	b.expire()
	if got := b.committed("millrace-redrive.t1", "t1", 0); got != 5 {
		t.Fatalf("offset %d", got)
	}
	if got := b.s.Progress(); len(got) > 0 {
		t.Errorf("the lag of %v is measured", got)
	}
}

// A consumer of an idle topic commits nothing, so its offsets can be older than the retention when it leaves.
func TestRetentionCountsFromWhenAConsumerGroupTurnedEmptyAlsoAfterARestart(t *testing.T) {
	b := newImageBench(t, nil, retention(2))
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	c := b.consumer("a", "t1")
	for range 60 {
		wantCode(t, "heartbeat", c.beat(), 0)
		b.advance(5 * time.Second)
	}
	c.leave(leaveEpoch)
	for _, want := range []int64{5, -1} {
		b.advance(90 * time.Second)
		b.restart()
		b.expire()
		if got := b.committed("g", "t1", 0); got != want {
			t.Fatalf("offset %d, want %d", got, want)
		}
	}
}

func TestOffsetsStayWhileARegularExpressionIsNotResolved(t *testing.T) {
	b := newImageBench(t, nil, retention(2))
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.advance(3 * time.Minute)
	c := b.consumer("a")
	c.join.SubscribedTopicRegex = new("t1")
	wantCode(t, "heartbeat", c.beat(), 0)
	b.expire()
	if got := b.committed("g", "t1", 0); got != 5 {
		t.Fatalf("offset %d", got)
	}
}
