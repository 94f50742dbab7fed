package compact

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/segment"
	"millrace/segment/batch"
)

func TestTheNewestRecordOfAKeyStays(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		h.say("a=1", "b=1", "a=2 c=1 a=3", "b=2")
		h.roll(h.parse("c=2"))
		h.say("a=9")
		h.compact()
		// Records in the active segment do not supersede older ones yet.
		h.want("[2-4 3:c=1 4:a=3] 5:b=2 6:c=2 7:a=9")
		h.roll(h.parse("d=1"))
		h.compact()
		h.want("5:b=2 6:c=2 7:a=9 8:d=1")
		if h.log.LogEndOffset() != 9 || h.append(h.parse("e=1")).BaseOffset != 9 {
			t.Error("offsets are renumbered")
		}
	})
}

func TestSegmentsStayContiguousWhenOneLosesAllItsRecords(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		h.cfg.SegmentBytes = 400 // groups of one or two
		h.log.SetConfig(h.cfg)
		h.say("a=1 b=1", "a=2 b=2")
		h.roll(h.parse("a=3 b=3"))
		h.say("a=4 b=4")
		h.roll(h.parse("a=5 b=5"))
		h.say("a=6 b=6")
		h.roll(h.parse("z=1"))
		h.compact()
		h.want("[6-7] [10-11 10:a=6 11:b=6] 12:z=1")
		h.close()
		h.open()
		h.want("[6-7] [10-11 10:a=6 11:b=6] 12:z=1")
		h.compact()
		h.want("[10-11 10:a=6 11:b=6] 12:z=1")
		if n := len(h.files(".log")); n != 2 {
			t.Errorf("%d segments, small ones become one", n)
		}
	})
}

func TestTombstonesAreKeptUntilTheirDeleteHorizon(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		h.say("a=1", "b=1", "c=1 d=", "a-", "c- b=2")
		h.roll(h.parse("z=1"))
		h.compact()
		// An empty value is not null.
		h.want("[2-3 3:d=] 4:a- [5-6 5:c- 6:b=2] 7:z=1")
		horizon := h.nowMs() + day.Milliseconds()
		if c := h.log.Compaction().Cleanable(8); c.HorizonMs != horizon {
			t.Errorf("horizon %d, want %d", c.HorizonMs, horizon)
		}
		for _, b := range h.batches()[1:3] {
			if !b.HasDeleteHorizon() || b.BaseTimestamp() != horizon {
				t.Errorf("batch at %d: horizon %v %d", b.BaseOffset(), b.HasDeleteHorizon(), b.BaseTimestamp())
			}
		}
		h.advance(day - time.Second)
		h.compact()
		h.want("[2-3 3:d=] 4:a- [5-6 5:c- 6:b=2] 7:z=1")
		h.close() // the horizon is remembered
		h.open()
		h.advance(2 * time.Second)
		if c := h.log.Compaction().Cleanable(8); c.HorizonMs != horizon {
			t.Errorf("horizon %d after a restart, want %d", c.HorizonMs, horizon)
		}
		h.compact()
		h.want("[2-3 3:d=] [5-6 6:b=2] 7:z=1")
		if c := h.log.Compaction().Cleanable(8); c.HorizonMs != segment.NoHorizon {
			t.Errorf("horizon %d is left", c.HorizonMs)
		}
	})
}

func TestTimesAndHeadersSurvive(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	w := batch.NewBuilder()
	w.Codec = batch.Zstd
	w.Add(5000, []byte("a"), nil, batch.Header{Key: "h", Value: nil})
	w.Add(7000, []byte("b"), []byte("v"), batch.Header{Key: "", Value: []byte{}})
	w.Add(6000, []byte("c"), []byte("v"))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	h.append(b)
	h.roll(h.parse("c=2"))
	h.roll(h.parse("z=1"))
	h.compact()
	got := h.batches()[0]
	if got.Codec() != batch.Zstd || got.MaxTimestamp() != 7000 || !got.HasDeleteHorizon() {
		t.Errorf("codec %s, max timestamp %d", got.Codec(), got.MaxTimestamp())
	}
	want := []struct {
		ts      int64
		headers []batch.Header
	}{{5000, []batch.Header{{Key: "h"}}}, {7000, []batch.Header{{Key: "", Value: []byte{}}}}}
	i := 0
	err = batch.ForEach(got, 1<<20, func(r *batch.Record) error {
		headers, err := r.Headers(nil)
		if ts := got.BaseTimestamp() + r.TimestampDelta; ts != want[i].ts || len(headers) != 1 ||
			headers[0].Key != want[i].headers[0].Key || (headers[0].Value == nil) != (want[i].headers[0].Value == nil) {
			t.Errorf("record %d: time %d, headers %+v", i, ts, headers)
		}
		i++
		return err
	})
	if err != nil || i != 2 {
		t.Errorf("%d records, %v", i, err)
	}
	if at, err := byTime(h.log).OffsetForTimestamp(6500); err != nil || at.Offset != 1 {
		t.Errorf("offset for a time %+v, %v", at, err)
	}
}

func TestRecordsWithoutAKeyAreRemoved(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("-=1", "a=1 -=2", "=empty")
	h.roll(h.parse("z=1"))
	h.compact()
	h.want("[1-2 1:a=1] 3:=empty 4:z=1")
}

func TestAbortedDataIsRemovedBeforeItsMarkers(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		h.say("a=0", "b=0")
		h.append(h.parse("a=1", as(1, 0, true)))
		h.append(h.parse("b=1", as(2, 0, true)))
		h.append(h.marker(1, false)) // 4
		h.append(h.marker(2, true))  // 5
		h.append(h.parse("c=1", as(1, 1, true)))
		h.append(h.marker(1, true)) // 7
		h.say("b=2", "c=2")
		h.roll(h.parse("z=1"))
		h.compact()
		// Of producer 1 the batch with the last sequence stays, and of producer 2; their markers with them.
		h.want("0:a=0 [3-3] 4:abort 5:commit [6-6] 7:commit 8:b=2 9:c=2 10:z=1")
		h.compact()
		h.advance(2 * day)
		h.compact()
		h.want("0:a=0 [3-3] 5:commit [6-6] 7:commit 8:b=2 9:c=2 10:z=1")
		// Once the producers have gone on, nothing holds the old ones.
		h.append(h.parse("x=1", as(1, 2, true)))
		h.append(h.marker(1, true))
		h.append(h.parse("y=1", as(2, 1, true)))
		h.append(h.marker(2, false))
		h.roll(h.parse("z=2"))
		h.compact()
		h.want("0:a=0 5:commit 7:commit 8:b=2 9:c=2 10:z=1 11:x=1 12:commit [13-13] 14:abort 15:z=2")
		h.advance(2 * day)
		h.compact()
		h.want("0:a=0 8:b=2 9:c=2 10:z=1 11:x=1 12:commit [13-13] 14:abort 15:z=2")
		h.close()
		h.open()
		if dup := h.append(h.parse("y=1", as(2, 1, true))); !dup.Duplicate {
			t.Errorf("a retry after compaction and restart is appended at %d", dup.BaseOffset)
		}
	})
}

func TestAnOpenTransactionBlocksCompaction(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=1", "a=2")
	h.append(h.parse("b=1", as(1, 0, true)))
	h.roll(h.parse("a=3"))
	h.compact() // nothing below the transaction's segment
	h.want("0:a=1 1:a=2 2:b=1 3:a=3")
	h.append(h.marker(1, true))
	h.roll(h.parse("z=1"))
	h.compact()
	h.want("2:b=1 3:a=3 4:commit 5:z=1")
}

func TestSequencesSurviveWithoutASnapshot(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		for i := range int32(4) {
			h.append(h.parse("a=1", as(9, i, false)))
		}
		h.say("a=2")
		h.roll(h.parse("z=1"))
		h.compact()
		h.want("[0-0] [1-1] [2-2] [3-3] 4:a=2 5:z=1")
		h.close()
		for _, name := range h.files(".snapshot") {
			if err := os.Remove(filepath.Join(h.opts.Path, "t-0", name)); err != nil {
				t.Fatal(err)
			}
		}
		h.open()
		if _, err := h.log.Append(h.parse("a=9", as(9, 6, false)), 0); !errors.Is(err, segment.ErrOutOfOrderSequence) {
			t.Errorf("sequence 6 after 3: %v", err)
		}
		if info := h.append(h.parse("a=9", as(9, 4, false))); info.Duplicate || info.BaseOffset != 6 {
			t.Errorf("sequence 4 after 3: %+v", info)
		}
	})
}

func TestSegmentsWithinMinCompactionLagAreNotCompacted(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.cfg.MinCompactionLagMs = 60_000
	h.open()
	h.say("a=1", "a=2")
	h.roll(h.parse("a=3"))
	h.advance(50 * time.Second)
	h.say("a=4")
	h.roll(h.parse("z=1"))
	h.compact()
	h.want("0:a=1 1:a=2 2:a=3 3:a=4 4:z=1")
	h.advance(20 * time.Second)
	h.compact()
	h.want("1:a=2 2:a=3 3:a=4 4:z=1")
	h.advance(50 * time.Second)
	h.compact()
	h.want("3:a=4 4:z=1")
}

func TestALogLargerThanTheMapConverges(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		h.use.DedupeBufferBytes = 5 * entryBytes // four keys at a time
		for _, v := range []string{"1", "2", "3"} {
			h.say(strings.ReplaceAll("a=V b=V c=V d=V e=V f=V g=V", "V", v), strings.ReplaceAll("h=V i=V", "V", v))
		}
		h.roll(h.parse("z=1"))
		passes := 0
		for more := true; more; passes++ {
			var err error
			if more, err = h.pass(); err != nil {
				t.Fatal(err)
			}
		}
		h.want("[18-24 18:a=3 19:b=3 20:c=3 21:d=3 22:e=3 23:f=3 24:g=3] [25-26 25:h=3 26:i=3] 27:z=1")
		if passes < 3 || passes > 8 {
			t.Errorf("%d passes", passes)
		}
	})
}

// Regression: a pass that began after an aborted transaction treated the producer's next transaction as aborted too. The key
// that its tombstone had deleted came back.
func TestATombstoneAfterAnAbortedTransactionTakesEffect(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		h.use.DedupeBufferBytes = 3 * entryBytes // two keys at a time
		h.say("a=1", "b=1")
		h.append(h.parse("x=1", as(1, 0, true)))
		h.append(h.marker(1, false)) // 3
		h.say("c=1")                 // the second pass begins here
		h.append(h.parse("a-", as(1, 1, true)))
		h.append(h.marker(1, true)) // 6
		h.roll(h.parse("z=1"))
		h.compact()
		h.want("1:b=1 3:abort 4:c=1 5:a- 6:commit 7:z=1")
		h.advance(2 * day)
		h.compact()
		h.want("1:b=1 4:c=1 [5-5] 6:commit 7:z=1")
	})
}

func TestCorruptDataIsNotRewritten(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=1", "a=2")
	h.roll(h.parse("z=1"))
	path := filepath.Join(h.opts.Path, "t-0", h.files(".log")[0])
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before[70] ^= 1
	if err := os.WriteFile(path, before, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := h.pass(); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("pass: %v", err)
	}
	if after, err := os.ReadFile(path); err != nil || string(after) != string(before) {
		t.Errorf("the segment was changed (%v)", err)
	}
}

func TestALostTransactionIndexDoesNotExposeAbortedData(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=0")
	h.append(h.parse("a=1", as(1, 0, true)))
	h.append(h.marker(1, false))
	h.roll(h.parse("z=1"))
	// With the checksum of an empty index, the loss is not noticed and the index is not rebuilt.
	path := filepath.Join(h.opts.Path, "t-0", "00000000000000000000")
	if err := errors.Join(os.Remove(path+".txnindex"), os.WriteFile(path+".txnsum", []byte("0 00000000\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if _, err := h.pass(); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("pass: %v", err)
	}
	h.want("0:a=0 1:a=1 2:abort 3:z=1")
}

// A lost segment is noticed in a compacted log, too.
func TestALostSegmentOfACompactedLogIsNotSkipped(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.cfg.SegmentBytes = 200
	h.open()
	h.say("a=1 b=1 c=1", "a=2")
	h.roll(h.parse("d=1 e=1 f=1"))
	h.say("d=2")
	h.roll(h.parse("g=1 h=1 i=1"))
	h.say("g=2")
	h.roll(h.parse("z=1"))
	h.compact()
	h.want("[0-2 1:b=1 2:c=1] 3:a=2 [4-6 5:e=1 6:f=1] 7:d=2 [8-10 9:h=1 10:i=1] 11:g=2 12:z=1")
	h.close()
	if err := os.Remove(filepath.Join(h.opts.Path, "t-0", h.files(".log")[1])); err != nil {
		t.Fatal(err)
	}
	h.open()
	err := h.log.Batches(segment.BatchOptions{UpTo: h.log.LogEndOffset()}, func(batch.Batch) error { return nil })
	if !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("read over the gap: %v", err)
	}
	if _, err := h.pass(); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("compacted over the gap: %v", err)
	}
}

func TestNothingMoreIsRemovedOnceATopicNoLongerCompacts(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=1", "a=2")
	h.roll(h.parse("z=1"))
	cleaner := &Cleaner{opts: Options{Config: func() Config { return h.use }}}
	p := &pass{cleaner: cleaner, ctx: t.Context(), cfg: h.use, log: h.log, state: h.log.Compaction().Cleanable(math.MaxInt64), nowMs: h.nowMs(), expiryMs: h.nowMs()}
	h.cfg.Compact = false // the pass is under way
	h.log.SetConfig(h.cfg)
	if _, err := p.run(); !errors.Is(err, segment.ErrSegmentGone) {
		t.Errorf("pass: %v", err)
	}
	h.want("0:a=1 1:a=2 2:z=1")
	h.cfg.Compact = true
	h.log.SetConfig(h.cfg)
	h.compact()
	h.want("1:a=2 2:z=1")
}

// Apache Kafka leaves gaps between segments, and a log that was taken over may have one wider than a batch can be.
func TestAGapOfBillionsOfOffsetsIsCompacted(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	const far = 5 << 31
	write := func(name string, b []byte) {
		t.Helper()
		path := filepath.Join(h.opts.Path, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, b, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	last := h.parse("z=1")
	last.SetBaseOffset(far)
	write("t-0/00000000000000000000.log", h.parse("a=1"))
	write(fmt.Sprintf("t-0/%020d.log", int64(far)), last)
	write("recovery-point-offset-checkpoint", fmt.Appendf(nil, "0\n1\nt 0 %d\n", int64(far+1)))
	write("cleaner-offset-checkpoint", fmt.Appendf(nil, "0\n1\nt 0 %d\n", int64(far)))
	h.open()
	want := fmt.Sprintf("0:a=1 [%d-%d] %d:z=1", int64(far-1-math.MaxInt32), int64(far-1), int64(far))
	for range 2 { // the second pass changes nothing
		h.compact()
		h.want(want)
	}
	h.close()
	h.open()
	h.want(want)
}

// Kafka compacts a log that Millrace has compacted before. Kafka's gaps must not be mistaken for lost segments.
func TestOffsetGapsLeftByKafkaAreReadAndCompacted(t *testing.T) {
	for name, marker := range map[string]string{"stopped cleanly": `{"version":0,"brokerEpoch":12}`, "killed": ""} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, "buffered", t.TempDir())
			h.cfg.SegmentBytes = 100
			h.open()
			h.say("a=1", "b=1", "b=2")
			h.roll(h.parse("z=1"))
			h.compact()
			h.want("0:a=1 [1-1] 2:b=2 3:z=1")
			h.close()

			path := func(name string) string { return filepath.Join(h.opts.Path, name) }
			err := errors.Join(
				os.Truncate(path("t-0/00000000000000000001.log"), 0), // nothing is left of it
				os.WriteFile(path("cleaner-offset-checkpoint"), []byte("0\n1\nt 0 3\n"), 0o644),
				os.Remove(path(".kafka_cleanshutdown")),
			)
			if err == nil && marker != "" {
				err = os.WriteFile(path(".kafka_cleanshutdown"), []byte(marker), 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
			var said bytes.Buffer
			h.opts.Logger = slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelError}))
			h.open()
			h.want("0:a=1 2:b=2 3:z=1")
			if said.Len() > 0 {
				t.Errorf("errors in the log: %s", &said)
			}
			h.compact()
			h.want("0:a=1 [1-1] 2:b=2 3:z=1")
			h.close()
			h.open() // Millrace was here last
			if c := h.log.Compaction().Cleanable(math.MaxInt64); c.FirstDirty != 3 || c.HorizonMs != segment.NoHorizon {
				t.Errorf("%+v", c)
			}
		})
	}
}

// Kafka notes how far it has compacted a log at the end of a pass only.
func TestOffsetGapsOfAnUnfinishedKafkaPassAreReadAndCompacted(t *testing.T) {
	for name, checkpoint := range map[string]string{"the first": "0\n0\n", "a later one": "0\n1\nt 0 1\n"} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, "buffered", t.TempDir())
			h.cfg.SegmentBytes = 100
			h.open()
			h.say("a=1", "b=1", "b=2", "c=1", "c=2")
			h.roll(h.parse("z=1"))
			h.close()
			path := func(name string) string { return filepath.Join(h.opts.Path, name) }
			err := errors.Join(
				os.Truncate(path("t-0/00000000000000000001.log"), 0), // nothing is left of them
				os.Truncate(path("t-0/00000000000000000003.log"), 0),
				os.WriteFile(path("cleaner-offset-checkpoint"), []byte(checkpoint), 0o644),
				os.WriteFile(path(".kafka_cleanshutdown"), []byte(`{"version":0,"brokerEpoch":12}`), 0o644),
			)
			if err != nil {
				t.Fatal(err)
			}
			h.open()
			h.want("0:a=1 2:b=2 4:c=2 5:z=1")
			h.use.DedupeBufferBytes = 24 // a pass does not get far
			if more, err := h.pass(); err != nil || !more {
				t.Fatalf("first pass: more %v, %v", more, err)
			}
			h.close()
			h.open()
			h.compact()
			h.want("0:a=1 [1-1] 2:b=2 [3-3] 4:c=2 5:z=1")
			h.close()
			remove := h.files(".log")[1]
			if err := os.Remove(path("t-0/" + remove)); err != nil {
				t.Fatal(err)
			}
			h.open()
			if err := h.log.Batches(segment.BatchOptions{UpTo: h.log.LogEndOffset()}, func(batch.Batch) error { return nil }); !errors.Is(err, segment.ErrCorrupt) {
				t.Errorf("read over a lost segment, once there are no gaps any more: %v", err)
			}
		})
	}
}

func TestMinCompactionLagAppliesToSegmentsWithoutTimestamps(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.cfg.MinCompactionLagMs = 60_000
	h.open()
	for _, v := range []string{"1", "2"} {
		w := batch.NewBuilder()
		w.Add(batch.NoTimestamp, []byte("a"), []byte(v))
		b, err := w.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		h.append(b)
	}
	h.roll(h.parse("z=1"))
	// The test's clock is not that of the file system.
	if err := os.Chtimes(filepath.Join(h.opts.Path, "t-0", h.files(".log")[0]), h.opts.Now(), h.opts.Now()); err != nil {
		t.Fatal(err)
	}
	h.advance(50 * time.Second)
	h.compact()
	h.want("0:a=1 1:a=2 2:z=1")
	h.advance(20 * time.Second)
	h.compact()
	h.want("1:a=2 2:z=1")
}

func TestExpiredTombstonesAreRemovedFromAnIdleLog(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.cfg.DeleteRetentionMs, h.cfg.MinDirtyRatio = 0, 0.5
	h.open()
	h.say("a=1", "a- b=1", "c-")
	h.roll(h.parse("z=1"))
	c := &Cleaner{opts: Options{LastStableOffset: (*segment.Log).DurableOffset, Now: h.opts.Now, ExpiryMs: h.nowMs}}
	passes := 0
	for ; passes < 10; passes++ {
		x, err := c.evaluate(h.log)
		if err != nil {
			t.Fatal(err)
		}
		if !x.due {
			break
		}
		h.compact()
	}
	h.want("[1-2 2:b=1] [3-3] 4:z=1")
	if passes != 2 {
		t.Errorf("%d passes, want one that keeps the tombstones and one that does not", passes)
	}
}

// A program that loads a table reads until it has received the record below the end offset.
func TestTheLastRecordThatConsumersCanReadIsKept(t *testing.T) {
	for name, c := range map[string]struct {
		write       func(h *harness)
		kept, after string
	}{
		"tombstone": {func(h *harness) { h.say("b=1", "c- b-") }, "0:a=1 [2-3 3:b-] 4:z=1", "0:a=1 [2-3] 4:z=1"},
		"marker":    {func(h *harness) { h.append(h.marker(1, true)); h.append(h.marker(1, true)) }, "0:a=1 [1-1] 2:commit 3:z=1", "0:a=1 [1-1] [2-2] 3:z=1"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, "buffered", t.TempDir())
			h.open()
			h.say("a=1")
			c.write(h)
			uncommitted := h.roll(h.parse("z=1")).BaseOffset
			for range 3 {
				if _, err := h.passBelow(uncommitted); err != nil {
					t.Fatal(err)
				}
				h.advance(2 * day)
			}
			h.want(c.kept)
			h.compact()
			h.want(c.after)
		})
	}
}
