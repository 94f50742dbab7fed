package segment_test

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/pagecache"
	"millrace/segment/slab"
)

// consume reads the log as a consumer does, in reads of maxBytes, and returns the batches.
func (w *watched) consume(maxBytes int) (all []byte) {
	w.t.Helper()
	for offset := w.LogStartOffset(); offset < w.LogEndOffset(); {
		ranges, _, err := w.Read(nil, segment.ReadOptions{Offset: offset, UpTo: w.LogEndOffset(), MaxBytes: maxBytes, MinOne: true, Block: true, Mode: segment.ForConsumer})
		b, failed := bytesOf(ranges)
		if err = errors.Join(err, failed); err != nil {
			w.t.Fatal(err)
		}
		for ; len(b) >= batch.HeaderSize && batch.Batch(b).Size() <= len(b); b = b[batch.Batch(b).Size():] {
			one := batch.Batch(b[:batch.Batch(b).Size()])
			if !one.ValidCRC() || one.BaseOffset() != offset {
				w.t.Fatalf("wrong batch at offset %d", offset)
			}
			all, offset = append(all, one...), one.NextOffset()
		}
	}
	return all
}

// withCache opens a log dir whose cache is larger than its slab budget. cached is false if the file system lacks direct
// I/O, so that the page cache has the recent data.
func withCache(h *harness) (d *segment.Dir, cached bool) {
	h.opts.SlabBytes, h.opts.Cache, h.cfg.SegmentBytes = 8<<20, slab.NewCache(64<<20), 5<<20
	d = h.open()
	return d, d.IO() == "direct"
}

func wantNoFileReads(t *testing.T, d *segment.Dir) {
	t.Helper()
	if s := d.Stats(); s.FileReadBytes.Load() != 0 {
		t.Errorf("%d bytes were read from files: %+v", s.FileReadBytes.Load(), d.SlabStats())
	}
}

func (w *watched) appendMiB(n int) {
	w.t.Helper()
	for i := range 4 * n {
		w.append(build(w.t, 4, 64<<10+i, 0))
		w.settle()
	}
}

func TestAConsumerThatIsBehindIsServedFromTheCacheUntilTruncation(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	h := onOne(t)
	d, cached := withCache(h)
	l := h.log(d, "t")
	l.SetReplicated(true)
	l.appendMiB(16)
	if !bytes.Equal(l.consume(1<<20), l.consume(100)) {
		t.Error("large and small reads differ")
	}
	if cached {
		wantNoFileReads(t, d)
	}
	l.truncate(8)
	l.append(build(t, 1, 10, 0))
	l.settle()
	if got := l.consume(1 << 20); int64(len(got)) != l.Size() {
		t.Errorf("read %d bytes of %d after the truncation", len(got), l.Size())
	}
}

func TestALogWhoseFilesWereClosedKeepsItsCachedData(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	d, cached := withCache(h)
	l := h.log(d, "t")
	l.SetReplicated(true)
	for range 3 {
		l.appendMiB(4)
		waitFor(t, l.CloseIdle)
	}
	l.consume(1 << 20)
	if cached {
		wantNoFileReads(t, d)
	}
}

func TestAFollowerCachesOnlyWhileItHasConsumers(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	h := onOne(t)
	d, cached := withCache(h)
	l := h.log(d, "t")
	follow := func() {
		for range 48 {
			b := build(t, 1, 256<<10, 0)
			b.SetBaseOffset(l.LogEndOffset())
			b.SetLeaderEpoch(0)
			l.appendRange(b)
			l.settle()
		}
	}
	follow()
	if s := d.SlabStats(); s.Cached != 0 {
		t.Errorf("without consumers: %+v", s)
	}
	l.consume(1 << 20)
	follow()
	if s := d.SlabStats(); cached && s.Cached == 0 {
		t.Errorf("with a consumer: %+v", s)
	}
}

func TestARangeIsVerifiedAgainOnlyAfterItHasLeftThePageCache(t *testing.T) {
	h := onOne(t)
	size := stoppedLog(t, h)
	l := h.log(h.open(), "t")
	l.SetReplicated(true)
	read := func(mode segment.ReadMode, block bool) error {
		ranges, _, err := l.Read(nil, segment.ReadOptions{Offset: 2, UpTo: 4, MaxBytes: 1 << 20, Block: block, Mode: mode})
		_, _ = bytesOf(ranges)
		return err
	}
	if err := read(segment.ForConsumer, true); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(h.logFile("t", 2, ".log"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	fd := int(f.Fd())
	// Verifying always waits, so a read that does not wait has not verified.
	if err := read(segment.ForConsumer, false); err != nil && pagecache.KnownResident(fd, 0, size) {
		t.Errorf("the second read: %v", err)
	}
	if err := read(segment.ForVerifier, false); !errors.Is(err, segment.ErrWouldBlock) {
		t.Errorf("a verifier's read: %v", err)
	}
	flipBit(t, f.Name(), size-1, 0)
	if err := errors.Join(f.Sync(), unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED)); err != nil {
		t.Fatal(err)
	}
	evicted := !pagecache.KnownResident(fd, 0, size) // an in-memory file system keeps its pages
	if err := read(segment.ForConsumer, true); evicted && !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("a read after the eviction: %v", err)
	}
}
