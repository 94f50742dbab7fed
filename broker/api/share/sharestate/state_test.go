package sharestate

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestStateStaysSmallBehindAHeldRecord(t *testing.T) {
	var s State
	const records, perWrite = 1_000_000, 50
	for i := int64(0); i < records/perWrite; i++ {
		first := 1 + (i^1)*perWrite // pairs of writes arrive in the wrong order
		state := []DeliveryState{Acknowledged, Archived}[i%2]
		s.apply(State{StartOffset: NoOffset, Batches: []Batch{{first, first + perWrite - 1, state, int16(1 + i%3)}}})
		if len(s.Batches) > 2 {
			t.Fatalf("after %d writes: %v", i+1, s.Batches)
		}
	}
	if len(s.Batches) != 1 || s.StartOffset != 0 || s.completeCount() != records {
		t.Errorf("%+v", s)
	}
}

// The model keeps one entry for each offset, and sees the writes in another order.
func TestWritesCommute(t *testing.T) {
	const offsets = 40
	states := []DeliveryState{Available, Available, Archiving, Acknowledged, Archived}
	for seed := range uint64(3000) {
		random := rand.New(rand.NewPCG(seed, 0))
		var writes []State
		var model [offsets]*Batch
		var start int64
		for range 1 + random.IntN(12) {
			first := random.Int64N(offsets)
			b := Batch{first, min(first+random.Int64N(12), offsets-1), states[random.IntN(len(states))], int16(random.IntN(3))}
			w := State{StartOffset: random.Int64N(8) - 1, Batches: []Batch{b}}
			writes, start = append(writes, w, w), max(start, w.StartOffset)
			for o := b.FirstOffset; o <= b.LastOffset; o++ {
				if model[o] == nil || b.supersedes(*model[o]) {
					model[o] = &b
				}
			}
		}
		random.Shuffle(len(writes), func(i, j int) { writes[i], writes[j] = writes[j], writes[i] })
		var s State
		for _, w := range writes {
			s.apply(w)
		}
		var want []Batch
		for o := start; o < offsets; o++ {
			if model[o] != nil {
				want = appendRange(want, *model[o], o, o)
			}
		}
		same := func(a, b Batch) bool {
			return a == b || a.FirstOffset == b.FirstOffset && a.LastOffset == b.LastOffset && a.State.Finished() && b.State.Finished()
		}
		if s.StartOffset != start || !slices.EqualFunc(s.Batches, want, same) {
			t.Fatalf("seed %d: from %d %v, want from %d %v", seed, s.StartOffset, s.Batches, start, want)
		}
	}
}

func TestKeyIsSpelledAsInKafka(t *testing.T) {
	k := Key{"a:b", [16]byte{15: 1}, 7}
	const text = "a:b:AAAAAAAAAAAAAAAAAAAAAQ:7"
	if parsed, ok := ParseKey(text); k.String() != text || !ok || parsed != k {
		t.Errorf("%s, %v, %v", k, parsed, ok)
	}
	for _, bad := range []string{"", "a", "a:b:7", ":AAAAAAAAAAAAAAAAAAAAAQ:7", "a:AAAAAAAAAAAAAAAAAAAAAQ:x"} {
		if _, ok := ParseKey(bad); ok {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func TestTruncatedStateSaysNothingAboutLaterOffsets(t *testing.T) {
	s := State{StartOffset: 2, Batches: []Batch{{3, 6, Acknowledged, 1}, {8, 8, Archiving, 3}}, Levels: make([]State, levelCount)}
	s.Levels[1].StartOffset = 9
	s.applyLevels(nil)
	cut := s.Truncated(5)
	if cut.StartOffset != 2 || !slices.Equal(cut.Batches, []Batch{{3, 4, Acknowledged, 1}}) || cut.Level(1).StartOffset != 5 {
		t.Errorf("truncated at 5: %+v", cut)
	}
	if cut = s.Truncated(1); !cut.equal(State{StartOffset: 1}) {
		t.Errorf("truncated at 1: %+v", cut)
	}
	if cut = s.Truncated(9); !cut.equal(s) {
		t.Errorf("truncated at 9: %+v, want %+v", cut, s)
	}
}
