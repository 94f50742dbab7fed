package sharestate

import (
	"math/rand/v2"
	"reflect"
	"testing"
)

// The model has the finished offsets of each level. Some writes are for all levels, as before and after the time in
// which a topic has priorities.
func TestWritesOfPriorityLevelsCommuteAndSurviveTheirEncoding(t *testing.T) {
	const offsets = 30
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		var model [levelCount][offsets]bool
		change := func(start int64, levels [][offsets]bool) State {
			first := random.Int64N(offsets)
			b := Batch{first, min(first+random.Int64N(20), offsets-1), Archived, 1}
			for i := range levels {
				for o := range int64(offsets) {
					levels[i][o] = levels[i][o] || o < start || b.FirstOffset <= o && o <= b.LastOffset
				}
			}
			return State{StartOffset: start, Batches: []Batch{b}}
		}
		var s State
		for range 1 + random.IntN(6) {
			w := State{StartOffset: random.Int64N(8)}
			if random.IntN(4) == 0 {
				w = change(w.StartOffset, model[:])
			} else {
				for i := range levelCount {
					w.Levels = append(w.Levels, change(w.StartOffset+random.Int64N(8), model[i:i+1]))
				}
			}
			v, err := decodeValue(updateType, encodeRecord(updateType, key, &value{State: w}).Value)
			if err != nil || !reflect.DeepEqual(v.State, w) {
				t.Fatalf("%+v was decoded as %+v: %v", w, v.State, err)
			}
			s.apply(w)
			s.apply(w)
		}
		var everywhere int32
		for o := range int64(offsets) {
			all := o >= s.StartOffset
			for i := range model {
				level := s.Level(i)
				first, _, ok := level.nextFinished(o)
				all = all && model[i][o]
				if model[i][o] != (ok && first <= o) {
					t.Fatalf("seed %d: offset %d of level %d is wrong in %+v", seed, o, i, s)
				}
			}
			if all {
				everywhere++
			}
		}
		if n := s.completeCount(); n > everywhere || len(s.Batches) == 0 && n != everywhere {
			t.Fatalf("seed %d: %d offsets count as finished, want %d in %+v", seed, n, everywhere, s)
		}
		s.apply(State{StartOffset: offsets})
		if s.Levels != nil {
			t.Fatalf("seed %d: levels remain in %+v", seed, s)
		}
	}
}
