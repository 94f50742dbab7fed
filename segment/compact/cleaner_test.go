package compact

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment"
)

// start runs a cleaner over the dir's logs, on the harness's clock.
func (h *harness) start() *Cleaner {
	h.use.BackoffMs = 1
	c := Start(Options{Logs: h.dir.Logs, Config: func() Config { return h.use }, Now: h.opts.Now, Logger: quiet})
	h.t.Cleanup(c.Close)
	return c
}

// await waits until the cleaner's counters are as wanted.
func await(t *testing.T, c *Cleaner, what string, ok func(Stats) bool) Stats {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		s := c.Stats()
		if ok(s) {
			return s
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %+v", what, s)
		}
	}
}

func TestAnUncleanableLogDoesNotBlockOtherLogs(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=1", "a=2")
	h.roll(h.parse("z=1"))
	path := filepath.Join(h.opts.Path, "t-0", h.files(".log")[0])
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	broken := append([]byte(nil), whole...)
	broken[70] ^= 1
	if err := os.WriteFile(path, broken, 0o644); err != nil {
		t.Fatal(err)
	}
	good, err := h.dir.OpenLog("good", 0, segment.LogOptions{TopicID: [16]byte{2}, Config: h.cfg, OnDurable: func(int64) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.changed.Broadcast()
	}})
	if err != nil {
		t.Fatal(err)
	}
	c := h.start()
	await(t, c, "the damaged log is uncleanable", func(s Stats) bool { return s.Uncleanable == 1 && s.Failures == 1 })
	h.log = good
	h.say("a=1", "a=2")
	h.roll(h.parse("z=1"))
	await(t, c, "the other one is cleaned", func(s Stats) bool { return s.Runs == 1 && s.Uncleanable == 1 })
	h.want("1:a=2 2:z=1")
	await(t, c, "the damage is known, until the next start", func(Stats) bool { return h.dir.Stats().CorruptRanges.Load() == 1 })
	c.Close()
	h.close()
	if err := os.WriteFile(path, whole, 0o644); err != nil {
		t.Fatal(err)
	}
	h.open()
	s := await(t, h.start(), "the repaired log is cleaned", func(s Stats) bool { return s.Runs == 1 && s.Uncleanable == 0 })
	h.want("1:a=2 2:z=1")
	if s.Failures != 0 || s.ReadBytes == 0 || s.WrittenBytes == 0 || s.LastRun.IsZero() {
		t.Errorf("%+v", s)
	}
}

// Regression: a limit that was set too low delayed the running pass, and all later ones, for days after it was raised.
func TestARaisedLimitAppliesToTheRunningPass(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=1", "a=2")
	h.roll(h.parse("z=1"))
	use := h.use
	use.MaxBytesPerSecond = 1
	var config atomic.Pointer[Config]
	config.Store(&use)
	c := Start(Options{Logs: h.dir.Logs, Config: func() Config { return *config.Load() }, Now: h.opts.Now, Logger: quiet})
	t.Cleanup(c.Close)
	await(t, c, "a pass that reads", func(s Stats) bool { return s.ReadBytes > 0 })
	config.Store(&h.use)
	await(t, c, "its end", func(s Stats) bool { return s.Runs == 1 })
}

func TestDirtyRatioLagAndTombstonesMakeALogDue(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.cfg.MinDirtyRatio = 0.5
	h.cfg.MaxCompactionLagMs = 3_600_000
	h.open()
	h.say("a=1", "a=2", "b-")
	h.roll(h.parse("z=1"))
	c := h.start()
	await(t, c, "all of it is dirty", func(s Stats) bool { return s.Runs == 1 })
	h.want("1:a=2 2:b- 3:z=1")
	h.roll(h.parse("z=2")) // 3 is dirty now, less than half
	s := await(t, c, "the ratio is seen", func(s Stats) bool { return s.MaxDirtyRatio > 0 })
	if s.MaxDirtyRatio > 0.5 || s.Runs != 1 {
		t.Errorf("%+v", s)
	}
	h.advance(2 * time.Hour)
	await(t, c, "the oldest dirty record is too old", func(s Stats) bool { return s.Runs == 2 && s.MaxDirtyRatio == 0 })
	h.advance(day)
	await(t, c, "a tombstone's horizon is past", func(s Stats) bool { return s.Runs == 3 })
	h.want("1:a=2 3:z=1 4:z=2")
}

// Otherwise a log that gets one tombstone a day would be rewritten every day.
func TestAnExpiredTombstoneDoesNotForceAnEarlyRewriteOfADirtyLog(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.cfg.MinDirtyRatio = 0.5
	h.open()
	h.say("a=1", "a=2", "b-", "c=1", "d=1", "e=1", "f=1", "g=1")
	h.roll(h.parse("z=1"))
	c := h.start()
	await(t, c, "all of it is dirty", func(s Stats) bool { return s.Runs == 1 })
	h.roll(h.parse("z=2"))
	before := await(t, c, "some is dirty again", func(s Stats) bool { return s.MaxDirtyRatio > 0 }).MaxDirtyRatio
	h.advance(2 * day)
	h.roll(h.parse("z=3"))
	s := await(t, c, "more is", func(s Stats) bool { return s.MaxDirtyRatio > before })
	if s.MaxDirtyRatio > 0.5 || s.Runs != 1 {
		t.Errorf("%d runs, and %.2f of the log is dirty", s.Runs, s.MaxDirtyRatio)
	}
	h.advance(7 * day)
	await(t, c, "the tombstone has waited long enough", func(s Stats) bool { return s.Runs == 2 && s.MaxDirtyRatio == 0 })
	h.want("1:a=2 3:c=1 4:d=1 5:e=1 6:f=1 7:g=1 9:z=2 10:z=3")
}

func TestTheWholeLogIsCompactedThoughTheMapIsSmall(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.cfg.MinDirtyRatio = 0.5
	h.use.DedupeBufferBytes = 3 * entryBytes
	h.open()
	h.say("a=1", "b=1", "c=1", "d=1", "e=1", "a=2", "b=2", "c=2", "d=2", "e=2")
	h.roll(h.parse("z=1"))
	c := h.start()
	await(t, c, "passes go on below the ratio", func(s Stats) bool { return s.Runs > 2 && s.MaxDirtyRatio == 0 })
	h.want("5:a=2 6:b=2 7:c=2 8:d=2 9:e=2 10:z=1")
}

func TestClosingEndsAPass(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=1", "a=2")
	h.roll(h.parse("z=1"))
	h.use.MaxBytesPerSecond = 1 // minutes
	c := h.start()
	await(t, c, "a pass is under way", func(s Stats) bool { return s.Active == 1 })
	began := time.Now()
	c.Close()
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("closing took %v", took)
	}
	h.want("0:a=1 1:a=2 2:z=1")
	if s := c.Stats(); s.Failures != 0 || s.Uncleanable != 0 {
		t.Errorf("%+v", s)
	}
}

func TestBytesAreThrottled(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	for range 40 {
		h.say("a=1", "b=2")
	}
	h.roll(h.parse("z=1"))
	size := h.log.Compaction().Cleanable(1 << 60).Segments[0].Size // read twice
	h.use.MaxBytesPerSecond = float64(size) * 4
	began := time.Now()
	h.compact()
	if took := time.Since(began); took < 400*time.Millisecond {
		t.Errorf("%d bytes took %v at %.0f a second", 2*size, took, h.use.MaxBytesPerSecond)
	}
}

// Retention, deletion and truncation may come while a pass is under way.
func TestRetentionTruncationAndDeletionMayRunDuringAPass(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.cfg.SegmentBytes, h.cfg.FileDeleteDelayMs = 400, 0
	h.open()
	c := h.start()
	var end atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; !end.Load(); i++ {
			cfg := h.cfg
			cfg.DeleteByRetention, cfg.RetentionBytes = true, 2000
			h.log.SetConfig(cfg)
			if _, err := h.log.ApplyRetention(); err != nil {
				t.Errorf("retention: %v", err)
			}
			if i%50 == 0 {
				if err := h.log.Truncate(max(h.log.LogEndOffset()-5, h.log.LogStartOffset())); err != nil {
					t.Errorf("truncate: %v", err)
				}
			}
		}
	}()
	for i := range 600 {
		h.say([]string{"a=1", "b=1", "c=1 a-", "d=2"}[i%4])
	}
	end.Store(true)
	<-done
	if err := h.log.Delete(); err != nil {
		t.Errorf("delete: %v", err)
	}
	c.Close()
	if s := c.Stats(); s.Failures != 0 || h.dir.Err() != nil {
		t.Errorf("%+v, dir %v", s, h.dir.Err())
	}
}

func TestTombstonesExpireByTheExpiryClock(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=1", "a-")
	h.roll(h.parse("z=1"))
	h.compact()
	expiry := h.nowMs()
	h.advance(3650 * day) // the wall clock leaps
	c := &Cleaner{opts: Options{LastStableOffset: (*segment.Log).DurableOffset, Now: h.opts.Now, ExpiryMs: func() int64 { return expiry }}}
	if x, err := c.evaluate(h.log); x.due || err != nil {
		t.Errorf("due before the horizon: %v", err)
	}
	expiry = h.nowMs()
	if x, err := c.evaluate(h.log); !x.due || err != nil {
		t.Errorf("not due after the horizon: %v", err)
	}
}

// A full disk or a lack of file descriptors is not a fault of the log.
func TestTransientErrorsDoNotMarkALogUncleanable(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	for _, err := range []error{segment.ErrNoSpace, fmt.Errorf("write checkpoint: %w", unix.ENOSPC), fmt.Errorf("open: %w", unix.EMFILE)} {
		c, m := &Cleaner{opts: Options{Now: func() time.Time { return now }}}, &history{}
		for range 3 {
			c.recordResult(m, err)
		}
		if m.lastFailure != nil || m.retryAt.Sub(now) > retryBackoff.First {
			t.Errorf("%v: failed %v, tried again in %v", err, m.lastFailure, m.retryAt.Sub(now))
		}
	}
}

func TestAnEmptiedBatchDoesNotCauseATimeIndexRebuild(t *testing.T) {
	h := newHarness(t, "buffered", t.TempDir())
	h.open()
	h.say("a=1")
	h.advance(time.Second)
	h.say("b-")
	h.roll(h.parse("z=1"))
	h.compact()
	c := h.start()
	h.advance(2 * day)
	await(t, c, "the tombstone is gone", func(s Stats) bool { return s.Runs == 1 })
	c.Close()
	h.close()
	h.open()
	path := filepath.Join(h.opts.Path, "t-0", "00000000000000000000.timeindex")
	before, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := byTime(h.log).MaxTimestamp(); err != nil {
		t.Fatal(err)
	}
	if after, err := os.Stat(path); err != nil || !os.SameFile(before, after) {
		t.Errorf("the index was made anew (%v)", err)
	}
}
