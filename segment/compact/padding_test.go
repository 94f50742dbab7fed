package compact

import (
	"math"
	"slices"
	"testing"
	"time"

	"millrace/segment"
	"millrace/segment/batch"
)

// consume returns the base offsets of the batches in one consumer read.
func (h *harness) consume(offset int64, maxBytes int, upTo int64) (offsets []int64) {
	h.t.Helper()
	ranges, _, err := h.log.Read(nil, segment.ReadOptions{Offset: offset, UpTo: upTo, MaxBytes: maxBytes, MinOne: true, Block: true, Mode: segment.ForConsumer})
	if err != nil {
		h.t.Fatal(err)
	}
	data, err := bytesOf(ranges)
	if err != nil {
		h.t.Fatal(err)
	}
	for b, err := range batch.All(data) {
		if err == nil {
			offsets = append(offsets, b.BaseOffset())
		}
	}
	return offsets
}

// compactEachSegment compacts without merging segments.
func (h *harness) compactEachSegment() {
	c := h.cfg
	c.SegmentBytes = 1
	h.log.SetConfig(c)
	h.compact()
	h.log.SetConfig(h.cfg)
}

func TestConsumersGetPaddingOnlyAtTheirReadBound(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		h.say("b=1", "a=1")
		for _, words := range []string{"a=2", "a=3", "a=4", "c=1"} {
			h.roll(h.parse(words))
		}
		h.compactEachSegment()
		h.want("0:b=1 [1-1] [2-2] [3-3] 4:a=4 5:c=1")
		for _, x := range []struct {
			offset, upTo int64
			want         []int64
		}{
			{0, 6, []int64{0}},
			{1, 6, []int64{4, 5}},
			{0, 2, []int64{0, 1}},
			{1, 4, []int64{3}},
		} {
			if got := h.consume(x.offset, math.MaxInt32, x.upTo); !slices.Equal(got, x.want) {
				t.Errorf("offsets %d up to %d: batches %v, want %v", x.offset, x.upTo, got, x.want)
			}
		}
	})
}

// A read that skips padding reaches further than its byte limit suggests.
func TestAbortedTransactionsBehindPaddingAreReported(t *testing.T) {
	onBothModes(t, func(t *testing.T, h *harness) {
		h.say("a=1")
		h.roll(h.parse("a=2"))
		h.roll(h.parse("a=3"))
		h.say("a-")
		h.roll(h.parse("a-"))
		h.roll(h.parse("x=1", as(7, 0, true)))
		h.append(h.marker(7, false))
		h.settle()
		for deadline := time.Now().Add(10 * time.Second); len(h.log.Compaction().Cleanable(math.MaxInt64).Segments) < 4; {
			time.Sleep(time.Millisecond)
			if time.Now().After(deadline) {
				t.Fatal("the segments are not sealed")
			}
		}
		h.compactEachSegment()
		h.advance(2 * day)
		h.compactEachSegment()
		h.want("[0-0] [1-1] [3-3] [4-4] 5:x=1 6:abort")
		aborted, err := h.log.Aborted(nil, 0, 6, true)
		reported := slices.ContainsFunc(aborted, func(a segment.AbortedTxn) bool { return a.FirstOffset == 5 })
		if got := h.consume(0, 1, 7); err != nil || !reported || !slices.Equal(got, []int64{5}) {
			t.Errorf("batches %v with aborted transactions %v: %v", got, aborted, err)
		}
	})
}
