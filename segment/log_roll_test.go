package segment_test

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"millrace/segment"
	"millrace/segment/batch"
)

func TestSegmentsRollBySizeTimeAndOffsets(t *testing.T) {
	t.Parallel()
	segments := func(h *harness) int {
		names, err := filepath.Glob(filepath.Join(h.path, "t-0", "*.log"))
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	t.Run("size", func(t *testing.T) {
		h := onOne(t)
		h.cfg.SegmentBytes = 10_000
		d := h.open()
		l := h.log(d, "t")
		for range 10 {
			l.append(build(t, 1, 4900, h.nowMs()))
		}
		l.settle()
		d.Close()
		if n := segments(h); n != 5 {
			t.Errorf("%d segments", n)
		}
		if _, err := os.Stat(h.logFile("t", 2, ".log")); err != nil {
			t.Error(err)
		}
	})
	t.Run("batch timestamps", func(t *testing.T) {
		h := onOne(t)
		h.cfg.SegmentMs = 1000
		d := h.open()
		l := h.log(d, "t")
		for i := range 6 {
			l.append(build(t, 1, 10, h.nowMs()+int64(i)*400))
		}
		l.settle()
		d.Close()
		if n := segments(h); n != 2 {
			t.Errorf("%d segments", n)
		}
	})
	t.Run("index full", func(t *testing.T) {
		h := onOne(t)
		h.cfg.SegmentIndexBytes, h.cfg.IndexIntervalBytes = 80, 1
		d := h.open()
		l := h.log(d, "t")
		for range 60 {
			l.append(build(t, 1, 10, h.nowMs()))
			l.settle()
		}
		d.Close()
		if n := segments(h); n < 5 {
			t.Errorf("%d segments", n)
		}
	})
}

// Kafka allows both, and the log of such a topic is made again at each start.
func TestALogMayRollWithAnyJitter(t *testing.T) {
	h := onOne(t)
	h.cfg.SegmentMs, h.cfg.SegmentJitterMs = math.MaxInt64, math.MaxInt64
	l := h.log(h.open(), "t")
	l.append(build(t, 1, 10, h.nowMs()))
	l.settle()
	if l.LogEndOffset() != 1 {
		t.Errorf("end offset %d", l.LogEndOffset())
	}
}

func TestBatchThatFitsNoSegmentIsRefused(t *testing.T) {
	h := onOne(t)
	h.cfg.SegmentBytes = 1000
	l := h.log(h.open(), "t")
	if _, err := l.Append(build(t, 1, 2000, 0), 0); !errors.Is(err, segment.ErrBatchTooLarge) {
		t.Errorf("%v", err)
	}
	for _, b := range []batch.Batch{nil, make([]byte, 61), build(t, 1, 10, 0)[:70]} {
		if _, err := l.Append(b, 0); !errors.Is(err, segment.ErrInvalidBatch) {
			t.Errorf("%d bytes: %v", len(b), err)
		}
	}
	if l.LogEndOffset() != 0 {
		t.Errorf("end offset %d", l.LogEndOffset())
	}
}

func TestAClientCannotMakeASegmentOfEveryBatch(t *testing.T) {
	t.Parallel()
	causes := map[string]func(c *segment.LogConfig){
		"timestamps": func(c *segment.LogConfig) { c.SegmentMs = 1 },
		"index":      func(c *segment.LogConfig) { c.SegmentIndexBytes, c.IndexIntervalBytes = 4, 0 },
	}
	for name, cause := range causes {
		for limit, want := range map[int64]int{1000: 33, 10: 10} {
			h := inMemory(t)
			h.opts.MaxSegments = limit
			cause(&h.cfg)
			d := h.open()
			l := h.log(d, "t")
			for i := range int64(300) {
				l.append(build(t, 1, 10, h.nowMs()+i*10))
			}
			l.settle()
			if n := d.Stats().SegmentsCreated.Load(); n != int64(want) {
				t.Errorf("%s with a limit of %d: %d segments, want %d", name, limit, n, want)
			}
			d.Close()
			if end := h.log(h.open(), "t").LogEndOffset(); end != 300 {
				t.Errorf("%s: the log ends at %d after a restart", name, end)
			}
		}
	}
}

func TestCopiedOffsetsCannotFillALogDirWithSegments(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	h.opts.MaxSegments = 20
	d := h.open()
	l := h.log(d, "t")
	b := batch.Batch(build(t, 1, 10, h.nowMs()))
	b.SetBaseOffset(1 << 40)
	b.SetLeaderEpoch(0)
	err := segment.ErrWouldBlock
	for errors.Is(err, segment.ErrWouldBlock) || errors.Is(err, segment.ErrBusy) && l.AwaitMemory(time.Minute) {
		l.AwaitAppends()
		_, err = l.TryAppendAtOffsets(b)
	}
	if n := d.Stats().SegmentsCreated.Load(); !errors.Is(err, segment.ErrTooManySegments) || n > h.opts.MaxSegments {
		t.Errorf("got %v with %d segments", err, n)
	}
}
