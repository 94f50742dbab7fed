package segment_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/batch"
)

// The tail is torn at each byte of the last three batches: cut off, zeroed, or overwritten with garbage. Complete batches
// stay, the rest is truncated, and appends continue.
func TestTornTailAtEachByteIsTruncated(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	tearTail(t, 7)
}

func TestTornTailAtEachByteIsTruncated_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	tearTail(t, 1)
}

func tearTail(t *testing.T, stride int64) {
	h := inMemory(t)
	d := h.open()
	l := h.log(d, "whole")
	var ends []int64 // position behind each batch
	pos := int64(0)
	for i := range 6 {
		b := build(t, 1+i%2, 3+i, h.nowMs())
		l.append(b)
		pos += int64(len(b))
		ends = append(ends, pos)
	}
	l.settle()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(h.logFile("whole", 0, ".log"))
	if err != nil {
		t.Fatal(err)
	}
	meta, err := os.ReadFile(filepath.Join(h.path, "whole-0", "partition.metadata"))
	if err != nil {
		t.Fatal(err)
	}
	noise := rand.New(rand.NewPCG(1, 2))
	ways := []struct {
		name  string
		image func(cut int64) []byte
	}{
		{"short", func(cut int64) []byte { return content[:cut] }},
		{"zeros", func(cut int64) []byte { return append(append([]byte(nil), content[:cut]...), make([]byte, 20_000)...) }},
		{"garbage", func(cut int64) []byte {
			b := append(append([]byte(nil), content[:cut]...), make([]byte, 300)...)
			for i := cut; i < int64(len(b)); i++ {
				b[i] = byte(noise.Uint32())
			}
			return b
		}},
	}
	remove(t, filepath.Join(h.path, ".kafka_cleanshutdown"))
	for cut := ends[2]; cut <= ends[5]; cut += stride {
		for _, way := range ways {
			name := fmt.Sprintf("%s%d", way.name, cut)
			dir := filepath.Join(h.path, name+"-0")
			if err := os.Mkdir(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			os.WriteFile(filepath.Join(dir, "partition.metadata"), meta, 0o644)
			os.WriteFile(filepath.Join(dir, "00000000000000000000.log"), way.image(cut), 0o644)
		}
	}
	d = h.open()
	for cut := ends[2]; cut <= ends[5]; cut += stride {
		for _, way := range ways {
			// Zeros behind the cut may happen to be what was there.
			image, err := os.ReadFile(h.logFile(fmt.Sprintf("%s%d", way.name, cut), 0, ".log"))
			if err != nil {
				t.Fatal(err)
			}
			want := 0
			for want < len(ends) && int64(len(image)) >= ends[want] && bytes.Equal(image[:ends[want]], content[:ends[want]]) {
				want++
			}
			l := h.log(d, fmt.Sprintf("%s%d", way.name, cut))
			if got := len(l.contents()); got != want {
				t.Fatalf("%s at %d: %d batches, expected %d", way.name, cut, got, want)
			}
			next := l.LogEndOffset()
			if info := l.append(build(t, 1, 5, h.nowMs())); info.BaseOffset != next {
				t.Fatalf("%s at %d: appended at %d, expected %d", way.name, cut, info.BaseOffset, next)
			}
			l.settle()
			if got := len(l.contents()); got != want+1 {
				t.Fatalf("%s at %d: %d batches after append", way.name, cut, got)
			}
			if err := l.Delete(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// Blocks of one write may reach the disk in any order: an earlier one may be missing while a later one is there.
func TestReorderedBlocksOfTheLastWriteAreTruncated(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	d := h.open()
	l := h.log(d, "t")
	for range 3 {
		l.append(build(t, 1, 1000, h.nowMs()))
	}
	l.settle()
	for range 20 {
		l.append(build(t, 1, 1000, h.nowMs()))
	}
	l.settle()
	h.crash()
	corruptAt(t, h.logFile("t", 0, ".log"), 8192, 12288)
	l = h.log(h.open(), "t")
	if n := len(l.contents()); n != 7 {
		t.Errorf("%d batches", n)
	}
}

// Damage of what was acknowledged is never turned into a shorter log.
func TestCorruptionBelowTheRecoveryPointIsReported(t *testing.T) {
	for _, unclean := range []bool{false, true} {
		t.Run(fmt.Sprintf("unclean=%v", unclean), func(t *testing.T) {
			h := onOne(t)
			d := h.open()
			l := h.log(d, "t")
			var at []int64
			pos := int64(0)
			for range 50 {
				b := build(t, 1, 1000, h.nowMs())
				l.append(b)
				at = append(at, pos)
				pos += int64(len(b))
			}
			l.settle()
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			if unclean {
				remove(t, filepath.Join(h.path, ".kafka_cleanshutdown"), h.logFile("t", 0, ".index"))
			}
			corruptAt(t, h.logFile("t", 0, ".log"), at[20], at[21]+100) // headers of two batches
			d = h.open()
			l = h.log(d, "t")
			if l.LogEndOffset() != 50 {
				t.Fatalf("end offset %d", l.LogEndOffset())
			}
			if n, err := readable(l, 0, 50); n != 20 || err != nil && !errors.Is(err, segment.ErrCorrupt) {
				t.Errorf("from the start: %d batches, %v", n, err)
			}
			for _, o := range []int64{20, 21} {
				if _, _, err := l.Read(nil, segment.ReadOptions{Offset: o, UpTo: 50, MaxBytes: 100, MinOne: true, Block: true}); !errors.Is(err, segment.ErrCorrupt) || !strings.Contains(err.Error(), ".log") {
					t.Errorf("damaged offset %d: %v", o, err)
				}
			}
			if n, err := readable(l, 30, 50); unclean && (n != 20 || err != nil) {
				t.Errorf("behind the damage: %d batches, %v", n, err)
			}
			if info := l.append(build(t, 1, 10, h.nowMs())); info.BaseOffset != 50 {
				t.Errorf("appended at %d", info.BaseOffset)
			}
			l.settle()
		})
	}
}

func TestFileShorterThanTheRecoveryPointIsReported(t *testing.T) {
	h := onOne(t)
	d := h.open()
	l := h.log(d, "t")
	for range 10 {
		l.append(build(t, 1, 1000, h.nowMs()))
	}
	l.settle()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(h.logFile("t", 0, ".log"), 5400); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		d = h.open()
		l = h.log(d, "t")
		if l.LogEndOffset() != 10 {
			t.Fatalf("end offset %d", l.LogEndOffset())
		}
		if _, _, err := l.Read(nil, segment.ReadOptions{Offset: 7, UpTo: 10, MaxBytes: 100, MinOne: true, Block: true}); !errors.Is(err, segment.ErrCorrupt) {
			t.Errorf("lost offset: %v", err)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	d = h.open()
	l = h.log(d, "t")
	if info := l.append(build(t, 1, 10, h.nowMs())); info.BaseOffset != 10 {
		t.Errorf("appended at %d", info.BaseOffset)
	}
	l.settle()
	if n, err := readable(l, 10, 11); n != 1 || err != nil {
		t.Errorf("new batch: %d, %v", n, err)
	}
}

// readable counts the batches that can be read before an error.
func readable(l *watched, from, to int64) (n int, err error) {
	err = l.Batches(segment.BatchOptions{Offset: from, UpTo: to}, func(batch.Batch) error { n++; return nil })
	return n, err
}

func TestFilesLeftByACrashDoNotDisturbRecovery(t *testing.T) {
	t.Parallel()
	cases := map[string]func(t *testing.T, h *harness){
		"empty segment": func(t *testing.T, h *harness) {
			os.WriteFile(h.logFile("t", 10, ".log"), nil, 0o644)
		},
		"preallocated segment": func(t *testing.T, h *harness) {
			os.WriteFile(h.logFile("t", 10, ".log"), make([]byte, 1<<20), 0o644)
			os.WriteFile(h.logFile("t", 10, ".index"), make([]byte, 16384), 0o644)
			os.WriteFile(h.logFile("t", 10, ".timeindex"), make([]byte, 24588), 0o644)
		},
		"index without segment": func(t *testing.T, h *harness) {
			os.WriteFile(h.logFile("t", 10, ".index"), make([]byte, 16384), 0o644)
		},
		"prepared and deleted files": func(t *testing.T, h *harness) {
			os.WriteFile(filepath.Join(h.path, "t-0", "prepared.log.deleted"), make([]byte, 1<<20), 0o644)
			os.WriteFile(h.logFile("t", 0, ".log.deleted"), []byte("x"), 0o644)
			os.WriteFile(h.logFile("t", 4, ".snapshot.tmp"), []byte("x"), 0o644)
		},
		"damaged snapshot": func(t *testing.T, h *harness) {
			os.WriteFile(h.logFile("t", 10, ".snapshot"), []byte("damaged"), 0o644)
		},
		"damaged checkpoints": func(t *testing.T, h *harness) {
			os.WriteFile(filepath.Join(h.path, "recovery-point-offset-checkpoint"), []byte("0\n5\nt 0 x"), 0o644)
			os.WriteFile(filepath.Join(h.path, "t-0", "leader-epoch-checkpoint"), []byte("nonsense"), 0o644)
		},
		"gap before an empty segment": func(t *testing.T, h *harness) {
			os.WriteFile(h.logFile("t", 25, ".log"), make([]byte, 4096), 0o644)
		},
	}
	for name, prepare := range cases {
		t.Run(name, func(t *testing.T) {
			h := inMemory(t)
			d := h.open()
			l := h.log(d, "t")
			for range 10 {
				l.append(build(t, 1, 100, h.nowMs()))
			}
			l.settle()
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			remove(t, filepath.Join(h.path, ".kafka_cleanshutdown"))
			prepare(t, h)
			for range 2 {
				d := h.open()
				l := h.log(d, "t")
				n := len(l.contents())
				if info := l.append(build(t, 1, 10, h.nowMs())); info.BaseOffset != int64(n) || n < 10 {
					t.Fatalf("%d batches, appended at %d", n, info.BaseOffset)
				}
				l.settle()
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// After kill -9 only what lies past the recovery point is read.
func TestRecoveryReadsOnlyTheTail(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	h.cfg.SegmentBytes = 4 << 20
	d := h.open()
	l := h.log(d, "t")
	big := build(t, 1, 100_000, h.nowMs())
	for i := range 120 {
		if _, err := l.Append(big, 0); errors.Is(err, segment.ErrBusy) {
			l.settle()
			l.append(big)
		} else if err != nil {
			t.Fatal(i, err)
		}
	}
	l.settle()
	waitFor(t, func() bool {
		b, err := os.ReadFile(filepath.Join(h.path, "recovery-point-offset-checkpoint"))
		return err == nil && strings.Contains(string(b), "t 0 82")
	})
	h.crash()
	d = h.open()
	l = h.log(d, "t")
	if n := len(l.contents()); n != 120 {
		t.Fatalf("%d batches", n)
	}
	if s := d.Stats(); s.RecoveredBytes.Load() > 5<<20 {
		t.Errorf("%d bytes read", s.RecoveredBytes.Load())
	}
}

// No single log has enough data for a checkpoint, but all of them together do.
func TestRecoveryOfManyLogsReadsABoundedPart(t *testing.T) {
	runtest.SkipIfShort(t)
	recoverManyLogs(t, 4<<20, 16)
}

func TestRecoveryOfManyLogsReadsABoundedPart_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	recoverManyLogs(t, 0, 1)
}

// recoverManyLogs writes 200 MB/divisor. A checkpointBytes of 0 is the default of 64 MiB.
func recoverManyLogs(t *testing.T, checkpointBytes int64, divisor int) {
	h := onOne(t)
	h.opts.CheckpointBytes = checkpointBytes
	d := h.open()
	const logs = 8
	var all []*watched
	for i := range logs {
		all = append(all, h.log(d, fmt.Sprintf("t%d", i)))
	}
	big := build(t, 1, 1_000_000/divisor, h.nowMs())
	for range 25 {
		for _, l := range all {
			l.append(big)
			l.settle()
		}
	}
	waitFor(t, func() bool {
		b, err := os.ReadFile(filepath.Join(h.path, "recovery-point-offset-checkpoint"))
		for i := range logs {
			// The recovery point is at least 10. A checkpoint that was delayed can have reached the end of the log.
			if err != nil || !regexp.MustCompile(fmt.Sprintf(`t%d 0 [12]\d`, i)).Match(b) {
				return false
			}
		}
		return true
	})
	h.crash()
	d = h.open()
	for i := range logs {
		if n := len(h.log(d, fmt.Sprintf("t%d", i)).contents()); n != 25 {
			t.Fatalf("log %d has %d batches", i, n)
		}
	}
	if s := d.Stats(); s.RecoveredBytes.Load() > 150<<20/int64(divisor) {
		t.Errorf("%d bytes read", s.RecoveredBytes.Load())
	}
}

func TestLogsAreOpenedInParallel(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	d := h.open()
	for i := range 20 {
		l := h.log(d, fmt.Sprintf("t%d", i))
		l.append(build(t, 1, 100, h.nowMs()))
		l.settle()
	}
	h.crash()
	d = h.open()
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			l, err := h.tryLog(d, fmt.Sprintf("t%d", i))
			if err != nil || l.LogEndOffset() != 1 {
				t.Errorf("log %d: %v", i, err)
			}
		})
	}
	wg.Wait()
	if _, err := h.tryLog(d, "t1"); err == nil {
		t.Error("a log was opened twice")
	}
}

// Retention deletes batches of a producer, a crash precedes the snapshot that covers them, and the rest is truncated. An
// older snapshot must not make the producer's next batch look out of order.
func TestASnapshotFromBeforeDeletedBatchesIsNotUsed(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		h.cfg.SegmentBytes = 2000
		of := func(sequence int32) func(*batch.Builder) {
			return func(b *batch.Builder) { b.ProducerID, b.ProducerEpoch, b.BaseSequence = 5, 0, sequence }
		}
		d := h.open()
		l := h.log(d, "t")
		for i := range int32(20) {
			l.append(build(t, 1, 400, h.nowMs(), of(i)))
		}
		l.settle()
		var snapshots []string
		var old []byte
		waitFor(t, func() bool {
			snapshots, _ = filepath.Glob(filepath.Join(filepath.Dir(h.logFile("t", 0, "")), "*.snapshot"))
			if len(snapshots) > 0 {
				old, _ = os.ReadFile(snapshots[0])
			}
			return len(old) > 0
		})
		name := filepath.Base(snapshots[0])
		c := h.cfg
		c.DeleteByRetention, c.RetentionBytes = true, 0
		l.SetConfig(c)
		waitFor(t, func() bool {
			if _, err := l.ApplyRetention(); err != nil {
				t.Fatal(err)
			}
			return l.LogStartOffset() >= 16
		})
		h.crash()
		dir := filepath.Dir(h.logFile("t", 0, ""))
		left, _ := filepath.Glob(filepath.Join(dir, "*.snapshot"))
		remove(t, left...)
		if err := os.WriteFile(filepath.Join(dir, name), old, 0o644); err != nil {
			t.Fatal(err)
		}
		d.Close()

		l = h.log(h.open(), "t")
		next := int32(l.LogStartOffset())
		l.truncate(l.LogStartOffset())
		if p := l.Producers(); len(p) != 0 && p[0].LastSequence != next-1 {
			t.Errorf("%+v, and batches up to %d were acknowledged", p, next-1)
		}
		l.append(build(t, 1, 400, h.nowMs(), of(next)))
	})
}

// A log that a crash left and that nobody appends to before the next clean stop has a whole time index after it: nothing has to
// rebuild it.
func TestRecoveredIndexesOutliveACleanStop(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		l := h.log(h.open(), "t")
		l.append(build(t, 3, 100, h.nowMs()))
		l.settle()
		h.crash()
		d := h.open()
		h.log(d, "t")
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		if st, err := os.Stat(h.logFile("t", 0, ".timeindex")); err != nil || st.Size() != 12 {
			t.Errorf("time index: %v, %v, want one entry", st, err)
		}
	})
}

// flushedFiles is a disk that knows which files were flushed, by their names.
type flushedFiles struct {
	segment.RealDisk
	names sync.Map
}

func (d *flushedFiles) Fsync(fd int) error {
	if path, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd)); err == nil {
		d.names.Store(filepath.Base(path), true)
	}
	return d.RealDisk.Fsync(fd)
}

// Recovery rewrites indexes. A later power loss must not drop the end of an index that is trusted by then, or look-ups by
// time would miss the segment's last records and retention would delete it too early.
func TestRecoveredIndexesOutliveALossOfPower(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	h.cfg.SegmentMs = 1000
	l := h.log(h.open(), "t")
	for range 5 {
		h.advance(time.Millisecond)
		l.append(build(t, 1, 5000, h.nowMs()))
	}
	last := h.nowMs()
	h.advance(time.Minute)
	l.append(build(t, 1, 5000, h.nowMs())) // in a segment of its own
	l.settle()
	h.crash()
	points := "recovery-point-offset-checkpoint"
	remove(t, filepath.Join(h.path, points))
	disk := &flushedFiles{}
	h.opts.Disk = disk
	d := h.open()
	h.log(d, "t")
	if err := d.SyncRecovered(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool {
		b, err := os.ReadFile(filepath.Join(h.path, points))
		return err == nil && strings.Contains(string(b), "t 0 6")
	})
	h.crash()
	h.opts.Disk = nil
	times := h.logFile("t", 0, ".timeindex")
	if _, flushed := disk.names.Load(filepath.Base(times)); !flushed {
		b, err := os.ReadFile(times)
		if err != nil {
			t.Fatal(err)
		}
		clear(b[len(b)-12:])
		if err := os.WriteFile(times, b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	found, err := byTime(h.log(h.open(), "t").Log).OffsetForTimestamp(last)
	if err != nil || found.Offset != 4 {
		t.Errorf("the record at offset 4 has that time, found %d, %v", found.Offset, err)
	}
}

// flushes counts flushes of time indexes.
type flushes struct {
	segment.RealDisk
	times *atomic.Int64
}

func (d flushes) Fsync(fd int) error {
	if name, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd)); err == nil && strings.HasSuffix(name, ".timeindex") {
		d.times.Add(1)
	}
	return d.RealDisk.Fsync(fd)
}

// Regression: recovery trusted a time index that had reached the disk later than the offset index, and retention deleted
// today's records together with the old ones around them.
func TestTheLargestTimestampSurvivesAPowerFailure(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	for _, c := range []struct {
		name   string
		behind int  // bytes of old records behind the one of today
		lost   bool // its entry in the time index
	}{{"a moment ago", 100_000, true}, {"long ago", 3 << 20, false}} {
		t.Run(c.name, func(t *testing.T) {
			h := onOne(t)
			disk := flushes{times: new(atomic.Int64)}
			h.opts.Disk, h.opts.CheckpointBytes = disk, 64<<10
			d := h.open()
			l := h.log(d, "t")
			now, old := h.nowMs(), h.nowMs()-30*24*time.Hour.Milliseconds()
			for range 110 { // then the indexes have files
				l.append(build(t, 1, 10_000, old))
			}
			today := l.append(build(t, 1, 10_000, now)).BaseOffset
			for n := 0; n < c.behind; n += 10_000 {
				l.append(build(t, 1, 10_000, old))
				l.settle()
			}
			waitFor(t, func() bool {
				l.append(build(t, 1, 100, old))
				l.settle()
				b, err := os.ReadFile(filepath.Join(h.path, "recovery-point-offset-checkpoint"))
				var rp int64
				_, scanned := fmt.Sscanf(string(b[max(strings.LastIndex(string(b), "t 0 "), 0):]), "t 0 %d", &rp)
				return err == nil && scanned == nil && rp > today+int64(c.behind/10_000)/2
			})
			h.crash()
			if c.lost {
				path := h.logFile("t", 0, ".timeindex")
				b, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				at := bytes.Index(b, binary.BigEndian.AppendUint64(nil, uint64(now)))
				if at < 0 {
					t.Fatal("it was never there")
				}
				clear(b[at:])
				if err := os.WriteFile(path, b, 0o644); err != nil {
					t.Fatal(err)
				}
			} else if disk.times.Load() == 0 {
				t.Error("the recovery point has passed it, and it may not be on the disk")
			}
			l = h.log(h.open(), "t")
			if found, err := byTime(l.Log).OffsetForTimestamp(now); err != nil || found.Offset != today {
				t.Errorf("found at %d, want %d: %v", found.Offset, today, err)
			}
		})
	}
}

// A start that fails before it has opened the logs leaves their files as the crash did. Apache Kafka would believe the marker and
// not look at them.
func TestAStartThatOpensNoLogWritesNoCleanShutdownMarker(t *testing.T) {
	h := onOne(t)
	l := h.log(h.open(), "t")
	l.append(build(t, 1, 100, h.nowMs()))
	l.settle()
	h.crash()
	marker := filepath.Join(h.path, ".kafka_cleanshutdown")
	for _, opened := range []bool{false, true} {
		d := h.open()
		if opened {
			h.log(d, "t")
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(marker); (err == nil) != opened {
			t.Errorf("logs opened: %v, marker: %v", opened, err)
		}
	}
}

// The CRC does not cover a batch's offset. Below the recovery point a wrong one must not end the log.
func TestAWrongOffsetBelowTheRecoveryPointLosesNoOtherBatch(t *testing.T) {
	t.Parallel()
	h := onOne(t)
	h.opts.CheckpointBytes = 64 << 10
	l := h.log(h.open(), "t")
	const n = 1500
	size := 0
	for range n {
		b := build(t, 1, 1000, h.nowMs())
		size = len(b)
		l.append(b)
	}
	l.settle()
	waitFor(t, func() bool {
		b, err := os.ReadFile(filepath.Join(h.path, "recovery-point-offset-checkpoint"))
		return err == nil && strings.Contains(string(b), fmt.Sprintf("t 0 %d", n))
	})
	h.crash()
	const bad = n - 500
	corruptAt(t, h.logFile("t", 0, ".log"), int64(bad*size+2), int64(bad*size+3))
	l = h.log(h.open(), "t")
	if l.LogEndOffset() != n {
		t.Fatalf("the log ends at %d", l.LogEndOffset())
	}
	wantNext(t, l, bad+100, bad+100)
}

// Recovery after a kill relies on the batch headers, and the CRC does not cover all of their fields.
func TestOneFlippedBitAfterAKillLosesOneBatch(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	const n = 80
	for _, c := range []struct {
		name string
		at   int64
		bad  int
	}{
		{"an offset", 2, 5}, {"a leader epoch", 13, 5}, {"a record", 50_000, 5},
		{"the first leader epoch", 13, 0}, {"the last leader epoch", 13, n - 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := onOne(t)
			l := h.log(h.open(), "t")
			at, bad := c.at, c.bad
			size := 0
			for range n {
				b := build(t, 1, 100_000, h.nowMs())
				size = len(b)
				l.append(b)
			}
			l.settle()
			h.crash()
			_ = os.Remove(filepath.Join(h.path, "recovery-point-offset-checkpoint")) // there may be none yet
			corruptAt(t, h.logFile("t", 0, ".log"), int64(bad*size)+at, int64(bad*size)+at+1)
			l = h.log(h.open(), "t")
			if l.LogEndOffset() != n || l.LeaderEpoch() != 0 {
				t.Fatalf("the log ends at %d, in epoch %d", l.LogEndOffset(), l.LeaderEpoch())
			}
			for offset := range int64(n) {
				if _, err := readAt(t, l, offset); (err == nil) != (offset != int64(bad)) {
					t.Errorf("offset %d: %v", offset, err)
				}
			}
			if info := l.append(build(t, 1, 10, h.nowMs())); info.BaseOffset != n {
				t.Errorf("appended at %d", info.BaseOffset)
			}
		})
	}
}
