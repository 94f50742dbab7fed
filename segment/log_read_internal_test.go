package segment

import (
	"errors"
	"testing"
)

// spilled appends a batch and waits until it is in its segment's file.
func spilled(t *testing.T, l *Log, size int) {
	t.Helper()
	if _, err := l.Append(oneRecord(t, size), 0); err != nil {
		t.Fatal(err)
	}
	until(t, func() bool {
		l.dir.checkpointer.request()
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.segments.firstUnwritten() == nil && l.durable.Load() == l.end.Load()
	})
}

// A consumer can do nothing with the front of a batch: it fails, or asks for more and more.
func TestANonBlockingReadReturnsAWholeBatchOrNone(t *testing.T) {
	d := openDir(t, DirOptions{})
	l := openTicking(t, d, unlimited)
	l.append(100)
	l.comeToRest() // so that nobody has the file open for reading
	spilled(t, l.Log, 100)
	spilled(t, l.Log, 3_000_000) // whose place is known from the end of the write before
	l.mu.Lock()
	slabs, handle := l.tail.slabs, l.segments.active().handle.Get()
	if len(slabs) < 2 || handle != nil {
		l.mu.Unlock()
		t.Fatalf("%d slabs, handle %v", len(slabs), handle)
	}
	l.tail.slabs, l.tail.firstOwned = slabs[:1], min(l.tail.firstOwned, 1) // the others were wanted elsewhere
	l.mu.Unlock()
	if ranges, _, err := l.Read(nil, ReadOptions{Offset: 2, UpTo: 3, MaxBytes: 4 << 20, MinOne: true}); !errors.Is(err, ErrWouldBlock) || len(ranges) > 0 {
		t.Errorf("%d ranges with %d bytes, %v", len(ranges), BytesIn(ranges), err)
	}
	ranges, _, err := l.Read(nil, ReadOptions{Offset: 2, UpTo: 3, MaxBytes: 4 << 20, MinOne: true, Block: true})
	if err != nil || BytesIn(ranges) < 3_000_000 {
		t.Errorf("%d bytes, %v", BytesIn(ranges), err)
	}
	for _, r := range ranges {
		r.Ref.Release()
	}
}

// The first part of the header is only in the file, because its slab was evicted. The rest is only in memory.
func TestAHeaderSplitBetweenFileAndMemoryIsFound(t *testing.T) {
	d := openDir(t, DirOptions{})
	l := openLog(t, d, "t", unlimited)
	spilled(t, l, 1000)
	first := &l.tail.slabs[0]
	for end := first.pos + int64(len(first.mem)); l.segments.active().size != end-10; {
		size := 1000
		if left := end - 10 - l.segments.active().size; left < 3000 {
			for size = int(left); int64(len(oneRecord(t, size))) > left; size-- {
			}
		}
		spilled(t, l, size)
		if l.segments.active().size > end-10 {
			t.Fatalf("the segment has %d bytes, the slab ends at %d", l.segments.active().size, end)
		}
	}
	offset := l.LogEndOffset()
	spilled(t, l, 5000)
	seg := l.segments.active()
	l.mu.Lock()
	written := l.tail.slabs[0].end()
	seg.written = written
	l.tail.slabs, l.tail.firstOwned = l.tail.slabs[1:], max(l.tail.firstOwned-1, 0)
	l.mu.Unlock()
	if err := d.disk.WriteAt(seg.out.Fd, make([]byte, 51), written); err != nil {
		t.Fatal(err)
	}
	p, found, err := l.blockingReader().locateIn(seg, offset)
	if err != nil || !found || p.baseOffset != offset || p.pos != written-10 {
		t.Errorf("found %v at %d with offset %d, want %d and %d, %v", found, p.pos, p.baseOffset, written-10, offset, err)
	}
	l.mu.Lock()
	seg.written = seg.size
	l.mu.Unlock()
}
