package readfilter

import (
	"math/rand/v2"
	"testing"
)

func TestHiddenRangesSkipExactlyWhatWasAdded(t *testing.T) {
	var h hiddenRanges
	var hidden [1001]bool
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		from := rng.Int64N(990)
		added := span{from, from + 1 + rng.Int64N(10)}
		h.add(rangesKey{}, added)
		for offset := added.from; offset < added.to; offset++ {
			hidden[offset] = true
		}
		offset := rng.Int64N(1000)
		want := offset
		for hidden[want] {
			want++
		}
		if got := h.skip(rangesKey{}, offset); got != want {
			t.Fatalf("skip(%d) = %d, want %d", offset, got, want)
		}
	}
}

func TestALongHiddenRangeOutlastsManyShortOnes(t *testing.T) {
	var h hiddenRanges
	h.add(rangesKey{}, span{0, 1_000_000})
	for i := range int64(10 * maxSpans) {
		h.add(rangesKey{}, span{2_000_000 + 2*i, 2_000_001 + 2*i})
	}
	if got, n := h.skip(rangesKey{}, 5), len(h.recent[rangesKey{}]); got != 1_000_000 || n > maxSpans {
		t.Errorf("skip(5) = %d with %d spans", got, n)
	}
}

func TestHiddenRangesForgetOnlyUnusedKeys(t *testing.T) {
	var h hiddenRanges
	const keysPerGeneration = generationBytes / keyBytes
	for i := range int64(3 * keysPerGeneration) {
		h.add(rangesKey{truncations: i}, span{0, 10})
		if h.skip(rangesKey{}, 0) != 10 {
			t.Fatalf("the key that is in use was forgotten after %d others", i)
		}
	}
	if n := len(h.recent) + len(h.old); n > 2*keysPerGeneration || h.skip(rangesKey{truncations: 1}, 0) != 0 {
		t.Errorf("%d keys are remembered", n)
	}
}
