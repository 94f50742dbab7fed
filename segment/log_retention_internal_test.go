package segment

import (
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The log gets no more appends, but its records must still be compacted within the maximum lag.
func TestAnIdleCompactedLogRolls(t *testing.T) {
	const start = 1_700_000_000
	var seconds atomic.Int64
	seconds.Store(start)
	d := openDir(t, DirOptions{Now: func() time.Time { return time.Unix(seconds.Load(), 0) }})
	c := unlimited
	c.Compact, c.MaxCompactionLagMs, c.SegmentMs = true, time.Hour.Milliseconds(), time.Hour.Milliseconds()
	l := openTicking(t, d, c)
	l.n = start
	l.append(100)
	l.comeToRest()
	segments := func() int {
		l.maintain(false, false)
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.segments)
	}
	if n := segments(); n != 1 {
		t.Fatalf("%d segments at once", n)
	}
	seconds.Add(2 * 3600)
	if n := segments(); n != 2 {
		t.Fatalf("%d segments after two hours", n)
	}
	until(t, func() bool { return len(l.Compaction().Cleanable(seconds.Load()*1000).Segments) == 1 })
	if n := segments(); n != 2 {
		t.Errorf("%d segments: it rolls though it is empty", n)
	}
	l.append(100)
	awaitDurable(t, l.Log)
}

// noRecoveryPoints is a disk that takes no recovery points while full says so.
type noRecoveryPoints struct {
	RealDisk
	full atomic.Bool
}

func (d *noRecoveryPoints) Rename(from, to string) error {
	if d.full.Load() && filepath.Base(to) == recoveryPointFile {
		return unix.ENOSPC
	}
	return d.RealDisk.Rename(from, to)
}

// Without that segment, a restart would reuse offsets if the next segment had no directory entry yet.
func TestTheLastNamedSegmentIsKeptUntilARecoveryPointIsWritten(t *testing.T) {
	t.Parallel()
	disk := &noRecoveryPoints{}
	d := openDir(t, DirOptions{Disk: disk})
	l := openTicking(t, d, ticks)
	l.roll()
	if err := l.AdvanceStartOffset(l.segments[1].baseOffset); err != nil {
		t.Fatal(err)
	}
	// The deletion asked for above may be done already; what follows is about the next one.
	until(t, func() bool { _, _ = l.ApplyRetention(); l.mu.Lock(); defer l.mu.Unlock(); return len(l.segments) == 1 })
	second := l.roll()
	awaitDurable(t, l.Log)
	next := l.segments[1]
	l.mu.Lock()
	next.hasFinalName = false
	l.start.Store(next.baseOffset)
	l.dir.recoveryPoints.Set(l.topic, l.partition, l.checkpoint.recoveryPoint)
	l.mu.Unlock()
	disk.full.Store(true)
	if n, err := l.ApplyRetention(); n != 0 || err != nil || second.dropped {
		t.Fatalf("%d segments deleted, %v", n, err)
	}
	disk.full.Store(false)
	if n, err := l.ApplyRetention(); n != 1 || err != nil {
		t.Errorf("%d segments deleted with a recovery point, %v", n, err)
	}
	l.mu.Lock()
	next.hasFinalName = true
	l.mu.Unlock()
}

// The reader still sees the old log start offset, but the first remaining segment does not contain its offset.
func TestAReadOfAJustDeletedSegmentIsOutOfRange(t *testing.T) {
	l := openLog(t, openDir(t, DirOptions{}), "t", unlimited)
	for range 2 {
		appendDurably(t, l, 0)
		l.mu.Lock()
		if err := l.roller.rollActive(0); err != nil {
			t.Fatal(err)
		}
		l.mu.Unlock()
	}
	l.mu.Lock()
	l.segments = l.segments[1:]
	l.write.points = markRing{}
	l.mu.Unlock()
	if ranges, err := l.blockingReader().read(nil, &ReadOptions{Offset: 0, UpTo: l.LogEndOffset(), MaxBytes: 1 << 20, MinOne: true, Block: true}); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Errorf("%d ranges, %v", len(ranges), err)
	}
}
