package data

import (
	"testing"
	"time"
)

func TestSessionEpochWrapsPastTheReservedOnes(t *testing.T) {
	if e := nextEpoch(1<<31 - 1); e != 1 {
		t.Fatalf("epoch after the last is %d, want 1: 0 opens a session and -1 closes it", e)
	}
}

func TestSessionsInUseKeepTheirSlot(t *testing.T) {
	c, at := newSessionCache(2, 0), time.Now()
	a, b := c.open(sessionOwner{}, false, at), c.open(sessionOwner{}, false, at)
	if a == nil || b == nil || a.id == b.id {
		t.Fatal("two slots did not give two sessions")
	}
	if x := c.open(sessionOwner{}, false, at.Add(time.Second)); x != nil {
		t.Fatal("a session in use lost its slot")
	}
	c.use(sessionOwner{}, a.id, at.Add(minEvictionAge))
	if x := c.open(sessionOwner{}, false, at.Add(minEvictionAge+time.Second)); x == nil {
		t.Fatal("no session took the slot of one long unused")
	}
	if c.use(sessionOwner{}, b.id, at) != nil || c.use(sessionOwner{}, a.id, at) == nil {
		t.Fatal("the wrong session was evicted: the one used last went")
	}
	c.close(sessionOwner{}, a.id)
	if c.len() != 1 {
		t.Fatalf("%d sessions after one was closed", c.len())
	}
}

func TestSessionsTogetherRememberABoundedNumberOfPartitions(t *testing.T) {
	const maxBytes = 1000
	c, at := newSessionCache(10, maxBytes), time.Now()
	a, b := c.open(sessionOwner{}, false, at), c.open(sessionOwner{}, false, at)
	if !c.resize(a, maxBytes-1) || !c.resize(b, 1) {
		t.Fatal("refused below the bound")
	}
	if c.resize(b, 2) || c.use(sessionOwner{}, b.id, at) != nil {
		t.Fatal("a session that grew past the bound was kept")
	}
	if c.resize(b, 5) {
		t.Fatal("a closed session grew past the bound")
	}
	c.leave(a)
	c.leave(b)
	c.close(sessionOwner{}, a.id)
	if d := c.open(sessionOwner{}, false, at); !c.resize(d, maxBytes) {
		t.Fatal("closed sessions still count")
	}
}

func TestAClosedSessionIsCountedUntilItsFetchEnds(t *testing.T) {
	c := newSessionCache(1, 0)
	x := c.open(sessionOwner{}, false, time.Now())
	c.resize(x, 100)
	c.close(sessionOwner{}, x.id)
	during := c.usedBytes.Total()
	c.leave(x)
	if after := c.usedBytes.Total(); during != 100 || after != 0 {
		t.Errorf("%d bytes are counted during the fetch and %d after it, want 100 and 0", during, after)
	}
}

func TestAnIncrementalAnswerLeavesOutWhatDidNotChange(t *testing.T) {
	op := &fetchOp{fetchSet: setOf("t", 5, -1)}
	e := op.entries[0]
	e.highWatermark, e.preferred, e.diverging.Epoch = 5, -1, -1
	for _, step := range []struct {
		what   string
		change func()
		want   bool
	}{
		{"first answer", func() {}, true},
		{"nothing new", func() {}, false},
		{"high watermark moved", func() { e.highWatermark = 6 }, true},
		{"told already", func() {}, false},
		{"log start moved", func() { e.logStart = 1 }, true},
		{"data", func() { e.bytes = 10 }, true},
		{"data again", func() {}, true},
		{"an error", func() { e.bytes, e.errorCode = 0, 6 }, true},
		{"the error is over", func() { e.errorCode = 0 }, true},
		{"quiet again", func() {}, false},
	} {
		step.change()
		op.omitUnchanged()
		if got := !e.omitted; got != step.want {
			t.Errorf("%s: told %v, want %v", step.what, got, step.want)
		}
	}
}

// Other fetches wait for the memory that this fetch holds, and the earlier fetch of its session may wait for a long time.
func TestAFetchOfManyPartitionsDoesNotWaitForItsSession(t *testing.T) {
	c := newSessionCache(1, 0)
	x := c.open(sessionOwner{}, false, time.Now())
	c.leave(x)
	if !x.enter(new(fetchOp)) {
		t.Fatal("the first one waits")
	}
	if small := new(fetchOp); x.enter(small) || small.serving != x {
		t.Error("a second one does not wait for its turn")
	}
	if large := (&fetchOp{budgetBytes: 1 << 20}); x.enter(large) || large.serving != nil {
		t.Error("one that holds memory waits for its turn")
	}
}
