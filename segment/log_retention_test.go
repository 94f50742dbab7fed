package segment_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment"
	"millrace/segment/batch"
)

// filled makes a log of n segments with 10 batches each, one minute apart, all durable and sealed but for the last.
func filled(t *testing.T, h *harness, d *segment.Dir, n int) *watched {
	l := h.log(d, "t")
	for i := range n * 10 {
		if i%10 == 0 {
			h.advance(time.Minute)
		}
		l.append(build(t, 1, 1000, h.nowMs()))
	}
	l.settle()
	return l
}

func retainUntil(t *testing.T, l *watched, start int64) {
	t.Helper()
	waitFor(t, func() bool {
		if _, err := l.ApplyRetention(); err != nil {
			t.Fatal(err)
		}
		return l.LogStartOffset() >= start
	})
	for range 3 {
		if n, err := l.ApplyRetention(); n != 0 || err != nil {
			t.Errorf("another pass deleted %d: %v", n, err)
		}
	}
	if l.LogStartOffset() != start {
		t.Errorf("start offset %d, expected %d", l.LogStartOffset(), start)
	}
}

func TestRetention(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		change func(*segment.LogConfig)
		later  time.Duration
		start  int64
	}{
		{"none", func(c *segment.LogConfig) {}, 1000 * time.Hour, 0},
		{"by time", func(c *segment.LogConfig) { c.RetentionMs = 150_000 }, 0, 20},
		{"by time, all of it", func(c *segment.LogConfig) { c.RetentionMs = 150_000 }, time.Hour, 50},
		{"by size", func(c *segment.LogConfig) { c.RetentionBytes = 25_000 }, 0, 20},
		{"by size, less than a segment", func(c *segment.LogConfig) { c.RetentionBytes = 10 }, 0, 40},
		{"by size, all of it", func(c *segment.LogConfig) { c.RetentionBytes = 0 }, 0, 50},
		{"by time, more than size takes", func(c *segment.LogConfig) { c.RetentionBytes, c.RetentionMs = 10, 150_000 }, time.Hour, 50},
		{"not where only compaction deletes", func(c *segment.LogConfig) { c.RetentionMs, c.DeleteByRetention = 1, false }, time.Hour, 0},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(c.name, func(t *testing.T) {
				h := inMemory(t)
				h.cfg.SegmentBytes = 11_000
				c.change(&h.cfg)
				d := h.open()
				l := filled(t, h, d, 5)
				if restart {
					if err := d.Close(); err != nil {
						t.Fatal(err)
					}
					d = h.open()
					l = h.log(d, "t")
				}
				h.advance(c.later)
				retainUntil(t, l, c.start)
				if info := l.append(build(t, 1, 10, h.nowMs())); info.BaseOffset != 50 || info.LogStartOffset != c.start {
					t.Errorf("%+v", info)
				}
				l.settle()
				waitFor(t, func() bool {
					names, _ := filepath.Glob(filepath.Join(h.path, "t-0", "*.deleted"))
					for _, n := range names {
						if !strings.Contains(n, "prepared") {
							return false
						}
					}
					return true
				})
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				if l := h.log(h.open(), "t"); l.LogStartOffset() != c.start || l.LogEndOffset() != 51 {
					t.Errorf("after restart %d to %d", l.LogStartOffset(), l.LogEndOffset())
				}
			})
		}
	}
}

// fixedNameDisk does not rename the file at path.
type fixedNameDisk struct {
	segment.RealDisk
	path atomic.Value
}

func (d *fixedNameDisk) Rename(from, to string) error {
	if from == d.path.Load() {
		return unix.ENOSPC
	}
	return d.RealDisk.Rename(from, to)
}

// On a full disk there may be no block for the longer name. Segments that were already renamed must still free their space.
func TestExpiredSegmentsAreDeletedAlthoughALaterRenameFails(t *testing.T) {
	h := inMemory(t)
	disk := &fixedNameDisk{}
	h.opts.Disk = disk
	h.cfg.SegmentBytes = 11_000
	l := filled(t, h, h.open(), 5)
	disk.path.Store(h.logFile("t", 20, ".log"))
	h.cfg.RetentionBytes = 10
	l.SetConfig(h.cfg)
	waitFor(t, func() bool {
		_, err := l.ApplyRetention()
		return errors.Is(err, unix.ENOSPC)
	})
	if l.LogStartOffset() != 20 {
		t.Errorf("the log starts at %d", l.LogStartOffset())
	}
	waitFor(t, func() bool {
		left, _ := filepath.Glob(h.logFile("t", 0, ".*"))
		return len(left) == 0
	})
	disk.path.Store("")
	retainUntil(t, l, 40)
}

func TestTimestampsInTheFutureDoNotKeepSegments(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes, h.cfg.RetentionMs = 11_000, 100_000
	h.now = time.Now()
	l := h.log(h.open(), "t")
	for range 20 {
		l.append(build(t, 1, 1000, h.nowMs()+int64(1000*time.Hour/time.Millisecond)))
	}
	l.settle()
	retainUntil(t, l, 0)
	h.advance(time.Hour)
	retainUntil(t, l, 20)
}

// While the clock was ahead, both the records and their files got future times. After it is corrected they would be kept for
// the size of the error, and so would all later segments.
func TestSegmentsWithFutureTimesExpireWithTheSegmentsAfterThem(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes, h.cfg.RetentionMs = 11_000, 100_000
	h.now = time.Now()
	ahead := h.now.Add(365 * 24 * time.Hour)
	d := h.open()
	l := h.log(d, "t")
	for range 15 {
		l.append(build(t, 1, 1000, ahead.UnixMilli()))
	}
	l.settle()
	if err := errors.Join(d.Close(), os.Chtimes(h.logFile("t", 0, ".log"), ahead, ahead)); err != nil {
		t.Fatal(err)
	}
	l = h.log(h.open(), "t")
	for range 10 {
		l.append(build(t, 1, 1000, h.nowMs()))
	}
	l.settle()
	retainUntil(t, l, 0)
	h.advance(time.Hour)
	retainUntil(t, l, 25)
}

func TestRetentionUsesTheExpiryClock(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes, h.cfg.RetentionMs = 11_000, 3_600_000
	var expiry atomic.Int64
	h.opts.ExpiryMs = expiry.Load
	l := filled(t, h, h.open(), 5)
	expiry.Store(h.nowMs())
	h.advance(10 * 365 * 24 * time.Hour) // the wall clock leaps
	retainUntil(t, l, 0)
	expiry.Store(h.nowMs())
	retainUntil(t, l, 50)
}

func TestTheScopeLimitsRetention(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes, h.cfg.RetentionMs, h.cfg.RetentionBytes = 11_000, 3_600_000, 25_000
	var scope atomic.Uint32
	scope.Store(uint32(segment.RetentionSuspended))
	h.opts.RetentionScope = func(*segment.Log) segment.RetentionScope { return segment.RetentionScope(scope.Load()) }
	l := filled(t, h, h.open(), 5)
	h.advance(24 * time.Hour)
	retainUntil(t, l, 0)
	scope.Store(uint32(segment.RetentionBySize))
	retainUntil(t, l, 20)
	scope.Store(uint32(segment.RetentionBySizeAndAge))
	retainUntil(t, l, 50)
}

// The files look old because the machine's clock is behind, and the records have no usable timestamps.
func TestModificationTimesAreConvertedToTheClockOfTheLogDir(t *testing.T) {
	const behind = 240 * time.Hour
	h := inMemory(t)
	h.cfg.SegmentBytes, h.cfg.RetentionMs = 11_000, 100_000
	h.now = time.Now().Add(behind)
	h.opts.FileTimeMs = func(modified time.Time) int64 { return modified.Add(behind).UnixMilli() }
	l := h.log(h.open(), "t")
	for range 20 {
		l.append(build(t, 1, 1000, h.nowMs()+1000))
	}
	l.settle()
	retainUntil(t, l, 0)
}

// Deleting all records, perhaps because the disk is full, must also free the space of the active segment.
func TestDeletingAllRecordsFreesTheirSpace(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		d := h.open()
		l := h.log(d, "t")
		for range 3 {
			l.append(build(t, 1, 500_000, h.nowMs()))
		}
		l.settle()
		if err := l.AdvanceStartOffset(3); err != nil {
			t.Fatal(err)
		}
		waitFor(t, func() bool { _, err := os.Stat(h.logFile("t", 0, ".log")); return err != nil })
		l.append(build(t, 1, 100, h.nowMs()))
		l.settle()
		h.crash()
		_ = d.Close()
		if l := h.log(h.open(), "t"); l.LogStartOffset() != 3 || l.LogEndOffset() != 4 || l.Size() > 1000 {
			t.Errorf("after a crash the log has offsets %d to %d in %d bytes", l.LogStartOffset(), l.LogEndOffset(), l.Size())
		}
	})
}

func TestDeletedRecordsStayDeleted(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes = 11_000
	d := h.open()
	l := filled(t, h, d, 5)
	if err := l.AdvanceStartOffset(51); !errors.Is(err, segment.ErrOffsetOutOfRange) {
		t.Errorf("beyond the end: %v", err)
	}
	if err := l.AdvanceStartOffset(25); err != nil {
		t.Fatal(err)
	}
	if err := l.AdvanceStartOffset(7); err != nil || l.LogStartOffset() != 25 {
		t.Errorf("backwards: %v, start %d", err, l.LogStartOffset())
	}
	waitFor(t, func() bool { _, err := os.Stat(h.logFile("t", 10, ".log")); return err != nil })
	if _, _, err := l.Read(nil, segment.ReadOptions{Offset: 24, UpTo: 50, MaxBytes: 10, MinOne: true, Block: true}); !errors.Is(err, segment.ErrOffsetOutOfRange) {
		t.Errorf("read of a deleted record: %v", err)
	}
	h.crash()
	d = h.open()
	l = h.log(d, "t")
	if l.LogStartOffset() != 25 || len(l.contents()) != 25 {
		t.Errorf("after kill: start %d", l.LogStartOffset())
	}
	if err := l.AdvanceStartOffset(50); err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	l = h.log(h.open(), "t")
	if l.LogStartOffset() != 50 || l.LogEndOffset() != 50 {
		t.Errorf("%d to %d", l.LogStartOffset(), l.LogEndOffset())
	}
	if info := l.append(build(t, 1, 10, 0)); info.BaseOffset != 50 {
		t.Errorf("appended at %d", info.BaseOffset)
	}
	l.settle()
}

// A crash of the machine can leave the first file without its content, and so does compaction by Apache Kafka.
func TestAnEmptyFirstSegmentDoesNotBlockRetention(t *testing.T) {
	for name, change := range map[string]func(*segment.LogConfig){
		"by time": func(c *segment.LogConfig) { c.RetentionMs = 1000 },
		"by size": func(c *segment.LogConfig) { c.RetentionBytes = 10 },
	} {
		t.Run(name, func(t *testing.T) {
			h := inMemory(t)
			bases, _ := sealedSegments(t, h)
			first := h.logFile("t", 0, ".log")
			if err := errors.Join(os.Truncate(first, 0), os.Chtimes(first, h.now, h.now)); err != nil {
				t.Fatal(err)
			}
			change(&h.cfg)
			l := h.log(h.open(), "t")
			h.advance(time.Hour)
			waitFor(t, func() bool {
				if _, err := l.ApplyRetention(); err != nil {
					t.Fatal(err)
				}
				return l.LogStartOffset() >= bases[len(bases)-1]
			})
		})
	}
}

// A client whose DeleteRecords failed sends it again.
func TestRecordsDeletedAtTheSecondAttemptStayDeleted(t *testing.T) {
	h := inMemory(t)
	disk := &fixedNameDisk{}
	h.opts.Disk = disk
	l := h.log(h.open(), "t")
	l.append(build(t, 1, 100, h.nowMs()))
	l.append(build(t, 1, 100, h.nowMs()))
	l.settle()
	disk.path.Store(filepath.Join(h.path, "log-start-offset-checkpoint.tmp"))
	if err := l.AdvanceStartOffset(1); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("first attempt: %v", err)
	}
	disk.path.Store("")
	if err := l.AdvanceStartOffset(1); err != nil {
		t.Fatalf("second attempt: %v", err)
	}
	h.crash()
	if l := h.log(h.open(), "t"); l.LogStartOffset() != 1 {
		t.Errorf("after a crash the log starts at %d", l.LogStartOffset())
	}
}

func TestATimeIndexWithoutItsEndDeletesNothingEarly(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		old   int // batches before the young one
		stuck bool
	}{"near the last entry": {3, false}, "MiBs behind it": {30, false}, "no new index can be made": {3, true}} {
		h := inMemory(t)
		h.cfg.SegmentBytes, h.cfg.RetentionMs = int32(c.old*100_000+150_000), 60_000
		d := h.open()
		l := h.log(d, "t")
		for range c.old {
			l.append(build(t, 1, 100_000, h.nowMs()-120_000))
		}
		for range 2 { // the second begins a segment
			l.append(build(t, 1, 100_000, h.nowMs()))
		}
		l.settle()
		if err := errors.Join(d.Close(), os.Truncate(h.logFile("t", 0, ".timeindex"), 12)); err != nil {
			t.Fatal(err)
		}
		l = h.log(h.open(), "t")
		if c.stuck {
			if err := os.MkdirAll(h.logFile("t", 0, ".index.tmp/in the way"), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := l.ApplyRetention(); err != nil || l.LogStartOffset() != 0 {
			t.Errorf("%s: the log starts at %d, %v", name, l.LogStartOffset(), err)
		}
	}
}

func TestATimeIndexThatCannotBeCheckedDeletesNothingByAge(t *testing.T) {
	h, disk := inMemory(t), &hookedDisk{}
	h.opts.Disk, h.cfg.SegmentBytes, h.cfg.RetentionMs = disk, 450_000, 60_000
	d := h.open()
	l := h.log(d, "t")
	for _, ageMs := range []int64{120_000, 120_000, 120_000, 0, 0} { // the last begins a segment
		l.append(build(t, 1, 100_000, h.nowMs()-ageMs))
	}
	l.settle()
	if err := errors.Join(d.Close(), os.Truncate(h.logFile("t", 0, ".timeindex"), 12)); err != nil {
		t.Fatal(err)
	}
	l = h.log(h.open(), "t")
	if err := l.Batches(segment.BatchOptions{Offset: 2, UpTo: 3}, func(batch.Batch) error { return nil }); err != nil { // opens the indexes
		t.Fatal(err)
	}
	disk.onOpen(func(path string) error {
		if path == h.logFile("t", 0, ".log") {
			return unix.EMFILE
		}
		return nil
	})
	if _, err := l.ApplyRetention(); err == nil || l.LogStartOffset() != 0 {
		t.Fatalf("the log starts at %d, %v", l.LogStartOffset(), err)
	}
	h.cfg.RetentionBytes = 1
	l.SetConfig(h.cfg)
	_, err := l.ApplyRetention()
	if l.LogStartOffset() != 4 {
		t.Errorf("with a limit on its size, the log starts at %d, %v", l.LogStartOffset(), err)
	}
}

// A wrong digit could delete records that should be kept, so the whole file is ignored.
func TestCorruptStartOffsetsDeleteNothing(t *testing.T) {
	h := inMemory(t)
	d := h.open()
	l := h.log(d, "t")
	l.append(build(t, 5, 100, h.nowMs()))
	l.settle()
	if err := errors.Join(l.AdvanceStartOffset(1), d.Close()); err != nil {
		t.Fatal(err)
	}
	replaceIn(t, filepath.Join(h.path, "log-start-offset-checkpoint"), "t 0 1\n", "t 0 3\n")
	if start := h.log(h.open(), "t").LogStartOffset(); start > 1 {
		t.Errorf("the log starts at %d", start)
	}
}

func TestTruncate(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		h.cfg.SegmentBytes = 11_000
		d := h.open()
		l := h.log(d, "t")
		for i := range 30 {
			if _, err := l.Append(build(t, 2, 500, h.nowMs(), func(b *batch.Builder) {
				b.ProducerID, b.ProducerEpoch, b.BaseSequence = 5, 0, int32(2*i)
			}), int32(i/10)); err != nil {
				t.Fatal(err)
			}
		}
		l.settle()
		for _, c := range []struct {
			to, end int64
			epoch   int32
		}{{100, 60, 2}, {55, 54, 2}, {40, 40, 1}, {33, 32, 1}, {20, 20, 0}} {
			l.truncate(c.to)
			if l.LogEndOffset() != c.end || l.DurableOffset() != c.end || l.LeaderEpoch() != c.epoch {
				t.Errorf("to %d: end %d, durable %d, epoch %d", c.to, l.LogEndOffset(), l.DurableOffset(), l.LeaderEpoch())
			}
			if got := len(l.contents()); int64(got) != c.end/2 {
				t.Errorf("to %d: %d batches", c.to, got)
			}
			if p := l.Producers(); len(p) != 1 || int64(p[0].LastSequence) != c.end-1 {
				t.Errorf("to %d: producers %+v", c.to, p)
			}
		}
		other := build(t, 1, 300, h.nowMs())
		if _, err := l.Append(other, 7); err != nil {
			t.Fatal(err)
		}
		waitFor(t, func() bool { return l.DurableOffset() == 21 })
		h.crash()
		l = h.log(h.open(), "t")
		got := l.contents()
		if l.LogEndOffset() != 21 || !samePayload(got[len(got)-1], other) {
			t.Errorf("after kill: end %d", l.LogEndOffset())
		}
		if epoch, end := l.EndOffsetForEpoch(6); epoch != 0 || end != 20 {
			t.Errorf("epoch 6 ends as %d at %d", epoch, end)
		}
	})
}

func TestDeletedLogCanBeRecreated(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		d := h.open()
		for i := range 10 {
			l := h.log(d, "t")
			if l.LogEndOffset() != 0 {
				t.Fatalf("round %d: end offset %d", i, l.LogEndOffset())
			}
			for range 3 {
				l.append(build(t, 1, 100+i, h.nowMs()))
			}
			if i%2 == 0 {
				l.settle()
			}
			if err := l.Delete(); err != nil {
				t.Fatal(err)
			}
		}
		waitFor(t, func() bool {
			names, err := filepath.Glob(filepath.Join(h.path, "t-0*"))
			return err == nil && len(names) == 0
		})
		if d.Err() != nil {
			t.Error(d.Err())
		}
	})
}

func TestOrphansAreSetAsideAndDeletedTopicsRemoved(t *testing.T) {
	h := inMemory(t)
	d := h.open()
	for _, name := range []string{"known", "unknown", "other-id"} {
		l := h.log(d, name)
		l.append(build(t, 1, 100, h.nowMs()))
		l.settle()
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	os.Mkdir(filepath.Join(h.path, "no-partition-x"), 0o755)
	d = h.open()
	aside, err := d.Orphans(func(topic string, partition int32, id [16]byte) bool {
		return topic == "known" && partition == 0 && id == topicID
	}, never)
	if err != nil || len(aside) != 2 {
		t.Fatalf("%v, %v", aside, err)
	}
	for _, p := range aside {
		if _, err := os.Stat(filepath.Join(p, "00000000000000000000.log")); err != nil {
			t.Errorf("data of orphan: %v", err)
		}
	}
	if again, err := d.Orphans(func(string, int32, [16]byte) bool { return true }, never); err != nil || len(again) != 0 {
		t.Errorf("second time: %v, %v", again, err)
	}
	if l := h.log(d, "unknown"); l.LogEndOffset() != 0 {
		t.Error("orphan came back")
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	aside, err = h.open().Orphans(func(string, int32, [16]byte) bool { return false }, func(id [16]byte) bool { return id == topicID })
	if err != nil || len(aside) != 0 {
		t.Errorf("of a deleted topic: %v, %v", aside, err)
	}
	waitFor(t, func() bool {
		left, err := filepath.Glob(filepath.Join(h.path, "known-0*"))
		return err == nil && len(left) == 0
	})
}

func never([16]byte) bool { return false }

// After a kill the recovery points may still speak of a log that was deleted. `millrace verify` would take it for lost.
func TestCheckpointsForgetLogsThatAreGone(t *testing.T) {
	h := inMemory(t)
	d := h.open()
	for _, name := range []string{"gone", "kept"} {
		l := h.log(d, name)
		l.append(build(t, 1, 100, h.nowMs()))
		l.settle()
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(h.path, "gone-0")); err != nil {
		t.Fatal(err)
	}
	d = h.open()
	h.log(d, "kept")
	d.ForgetGone()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	points, err := os.ReadFile(filepath.Join(h.path, "recovery-point-offset-checkpoint"))
	if err != nil || strings.Contains(string(points), "gone") || !strings.Contains(string(points), "kept 0 1") {
		t.Errorf("recovery points, %v:\n%s", err, points)
	}
}

func TestLookUpByTime(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	h.cfg.SegmentBytes, h.cfg.IndexIntervalBytes = 4_000, 300
	d := h.open()
	l := h.log(d, "t")
	base := h.nowMs()
	// Times within a batch rise by 1; batches are 100 apart, but every tenth is late.
	for i := range 100 {
		ts := base + int64(i)*100
		if i%10 == 9 {
			ts -= 550
		}
		l.append(build(t, 3, 50, ts))
	}
	l.settle()
	timeOf := func(o int64) int64 {
		ts := base + o/3*100
		if o/3%10 == 9 {
			ts -= 550
		}
		return ts + o%3
	}
	check := func(l *watched) {
		t.Helper()
		for ts := base - 5; ts < base+10_100; ts += 7 {
			want := segment.TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
			for o := range int64(300) {
				if timeOf(o) >= ts {
					want = segment.TimestampOffset{Timestamp: timeOf(o), Offset: o}
					break
				}
			}
			if got, err := byTime(l.Log).OffsetForTimestamp(ts); err != nil || got != want {
				t.Fatalf("time %d: %+v, expected %+v, %v", ts-base, got, want, err)
			}
		}
		want := segment.TimestampOffset{Timestamp: timeOf(296), Offset: 296}
		if got, err := byTime(l.Log).MaxTimestamp(); err != nil || got != want {
			t.Errorf("max timestamp %+v, expected %+v, %v", got, want, err)
		}
	}
	check(l)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	l = h.log(h.open(), "t")
	check(l)
	if err := l.AdvanceStartOffset(200); err != nil {
		t.Fatal(err)
	}
	if got, err := byTime(l.Log).OffsetForTimestamp(0); err != nil || got.Offset != 200 {
		t.Errorf("time 0 after deletion: %+v, %v", got, err)
	}
}

func TestLeaderEpochs(t *testing.T) {
	h := inMemory(t)
	d := h.open()
	l := h.log(d, "t")
	if l.LeaderEpoch() != -1 {
		t.Errorf("epoch %d", l.LeaderEpoch())
	}
	if err := l.AssignLeaderEpoch(0); err != nil {
		t.Fatal(err)
	}
	for _, e := range []int32{0, 0, 2, 2, 5} {
		if _, err := l.Append(build(t, 2, 10, 0), e); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := l.Append(build(t, 1, 10, 0), 4); err == nil {
		t.Error("older epoch accepted")
	}
	l.settle()
	if err := l.AssignLeaderEpoch(9); err != nil {
		t.Fatal(err)
	}
	check := func(l *watched) {
		t.Helper()
		for _, c := range []struct {
			asked, found int32
			end          int64
		}{{-1, -1, -1}, {0, 0, 4}, {1, 0, 4}, {2, 2, 8}, {4, 2, 8}, {5, 5, 10}, {8, 5, 10}, {9, 9, 10}, {20, 9, 10}} {
			if found, end := l.EndOffsetForEpoch(c.asked); found != c.found || end != c.end {
				t.Errorf("epoch %d: %d ends at %d", c.asked, found, end)
			}
		}
		for o, e := range []int32{0, 0, 0, 0, 2, 2, 2, 2, 5, 5} {
			if got := l.EpochForOffset(int64(o)); got != e {
				t.Errorf("offset %d: epoch %d", o, got)
			}
		}
	}
	check(l)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = h.open()
	check(h.log(d, "t"))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	remove(t, filepath.Join(h.path, "t-0", "leader-epoch-checkpoint"), filepath.Join(h.path, "recovery-point-offset-checkpoint"))
	l = h.log(h.open(), "t")
	if found, end := l.EndOffsetForEpoch(3); found != 2 || end != 8 {
		t.Errorf("from batches: epoch 3 is %d, ends at %d", found, end)
	}
}

func TestMaxTimestampIgnoresDeletedRecords(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes = 250 // two batches
	l := h.log(h.open(), "t")
	for _, late := range []int64{9, 3, 5, 1} {
		l.append(build(t, 3, 10, h.nowMs()+late*1000))
	}
	for _, x := range []struct{ start, newest int64 }{{2, 2}, {3, 8}, {8, 8}, {9, 11}, {12, -1}} {
		if err := l.AdvanceStartOffset(x.start); err != nil {
			t.Fatal(err)
		}
		if got, err := byTime(l.Log).MaxTimestamp(); err != nil || got.Offset != x.newest {
			t.Errorf("from %d on the newest is %d, want %d; %v", x.start, got.Offset, x.newest, err)
		}
	}
}

// The largest timestamp in a time index decides when its segment is deleted, and whether look-ups by time skip it.
func TestAWrongBitInATimeIndexDeletesNothing(t *testing.T) {
	for name, at := range map[string]int64{"timestamp": 3, "offset": 9} {
		t.Run(name, func(t *testing.T) {
			h := inMemory(t)
			h.cfg.RetentionMs = time.Hour.Milliseconds()
			h.cfg.SegmentBytes = 1000
			d := h.open()
			l := h.log(d, "t")
			for range 20 {
				l.append(build(t, 1, 100, h.nowMs()))
			}
			l.settle()
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			corruptAt(t, h.logFile("t", 0, ".timeindex"), at, at+1)
			l = h.log(h.open(), "t")
			if found, err := byTime(l.Log).OffsetForTimestamp(h.nowMs()); err != nil || found.Offset != 0 {
				t.Errorf("found %+v, %v", found, err)
			}
			if n, err := l.ApplyRetention(); n != 0 || err != nil {
				t.Errorf("%d segments deleted, %v", n, err)
			}
		})
	}
}

// heldRename holds up who renames a segment that is to be deleted.
type heldRename struct {
	segment.RealDisk
	*gate
}

func (d heldRename) Rename(from, to string) error {
	if strings.HasSuffix(to, ".deleted") && !strings.Contains(to, "prepared") {
		d.hold()
	}
	return d.RealDisk.Rename(from, to)
}

// A file system may take its time to rename a file. Event loops would wait for that, with all their connections.
func TestALogIsServedWhileSegmentsAreBeingDeleted(t *testing.T) {
	h := onOne(t)
	disk := heldRename{gate: newGate()}
	h.opts.Disk = disk
	h.cfg.SegmentBytes = 11_000
	l := filled(t, h, h.open(), 5)
	h.cfg.RetentionBytes = 10
	l.SetConfig(h.cfg)
	release := sync.OnceFunc(func() { close(disk.pass) })
	defer release()
	deleted := make(chan error, 1)
	go func() {
		for l.LogStartOffset() < 40 {
			if _, err := l.ApplyRetention(); err != nil {
				deleted <- err
				return
			}
		}
		deleted <- nil
	}()
	<-disk.reached
	served := make(chan int64)
	go func() {
		info := l.append(build(t, 1, 10, h.nowMs()))
		if ranges, _, err := l.Read(nil, segment.ReadOptions{Offset: 45, UpTo: l.LogEndOffset(), MaxBytes: 100, MinOne: true, Block: true}); err != nil {
			t.Error(err)
		} else if _, err := bytesOf(ranges); err != nil {
			t.Error(err)
		}
		served <- info.BaseOffset
	}()
	select {
	case offset := <-served:
		if offset != 50 {
			t.Errorf("appended at %d", offset)
		}
	case <-time.After(10 * time.Second):
		t.Error("appends wait for the renaming")
	}
	release()
	if err := <-deleted; err != nil {
		t.Error(err)
	}
	l.settle()
	if got := l.contents(); len(got) != 11 || l.LogStartOffset() != 40 {
		t.Errorf("%d batches from offset %d on", len(got), l.LogStartOffset())
	}
}
