package segment

import (
	"testing"
	"time"

	"millrace/segment/uring"
)

// Regression: appends that arrived while the indexes of the last segment were rebuilt all got the same offsets.
func TestAppendsWaitForAnIndexBeforeTheyTakeTheirOffsets(t *testing.T) {
	t.Parallel()
	d := openDir(t, DirOptions{})
	appendDurably(t, openLog(t, d, "t", unlimited), 0)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	l := openLog(t, openDir(t, DirOptions{Path: d.opts.Path}), "t", unlimited)
	mend := func(on bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.segments.active().rebuildingIndex = on
		l.changed.Broadcast()
	}
	mend(true)
	const n = 8
	b := oneRecord(t, 100)
	offsets := make(chan int64, n)
	for range n {
		go func() {
			info, err := l.Append(b, 0)
			if err != nil {
				t.Error(err)
			}
			offsets <- info.BaseOffset
		}()
	}
	time.Sleep(50 * time.Millisecond) // no event signals that the appends are waiting
	mend(false)
	seen := map[int64]bool{}
	for range n {
		seen[<-offsets] = true
	}
	if len(seen) != n || l.LogEndOffset() != n+1 {
		t.Errorf("%d appends got offsets %v, the log ends at %d", n, seen, l.LogEndOffset())
	}
}

// laggingDisk takes 5 ms more for what is done at a time.
type laggingDisk struct{ RealDisk }

type laggingEngine struct{ Engine }

func (laggingDisk) Engine(e Engine) Engine { return laggingEngine{e} }

func (e laggingEngine) Wait(done []*uring.Op) ([]*uring.Op, error) {
	done, err := e.Engine.Wait(done)
	if len(done) > 0 {
		time.Sleep(5 * time.Millisecond)
	}
	return done, err
}

// flush.messages holds for the last records, too, which come while others are flushed.
func TestTheEndOfABurstIsFlushed(t *testing.T) {
	c := unlimited
	c.Durability, c.FlushMessages = Async, 1
	l := openLog(t, openDir(t, DirOptions{Disk: laggingDisk{}, CheckpointBytes: 1 << 40}), "t", c)
	b := oneRecord(t, 100)
	for n := range 20 {
		for range n {
			if _, err := l.Append(b, 0); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond) // so that some come while others are flushed, the last among them
		}
		for deadline := time.Now().Add(2 * time.Second); l.DurableOffset() < l.LogEndOffset(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("flushed up to %d of %d", l.DurableOffset(), l.LogEndOffset())
			}
		}
	}
}

// flush.messages holds though producers are faster than the disk: so much is then unwritten that no write ends at a batch.
func TestAnAsyncLogIsFlushedWhileProducersOutrunTheDisk(t *testing.T) {
	t.Parallel()
	c := unlimited
	c.Durability, c.FlushMessages = Async, 10
	l := openLog(t, openDir(t, DirOptions{Disk: laggingDisk{}, CheckpointBytes: 1 << 40}), "t", c)
	b := oneRecord(t, 100_000)
	for deadline := time.Now().Add(10 * time.Second); l.DurableOffset() < 100; {
		if _, err := l.Append(b, 0); err != nil {
			time.Sleep(100 * time.Microsecond) // no memory: the disk is behind
		}
		if time.Now().After(deadline) || l.segments.active().baseOffset > 0 {
			t.Fatalf("flushed up to %d of %d", l.DurableOffset(), l.LogEndOffset())
		}
	}
}
