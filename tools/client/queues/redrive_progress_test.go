package queues

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
)

func TestProgressRemembersExactlyWhatEachSelectionHasFinished(t *testing.T) {
	const letters = 30
	topics, groups := []string{"", "a", "b"}, []string{"", "x", "y"}
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		var sources [letters]Source
		for i := range sources {
			sources[i] = Source{topics[1+random.IntN(2)], groups[1+random.IntN(2)]}
		}
		var p progress
		var finished [letters]bool
		for range 8 {
			selection, next := Source{topics[random.IntN(3)], groups[random.IntN(3)]}, random.Int64N(letters+1)
			advanced := p.advance(selection, next)
			p = progress{next: advanced.next}
			if text := advanced.metadata(); text != "" {
				if err := json.Unmarshal([]byte(text), &p.selected); err != nil {
					t.Fatal(err)
				}
			}
			for offset, s := range sources {
				finished[offset] = finished[offset] || int64(offset) < next && selection.includes(s)
				if p.finished(s, int64(offset)) != finished[offset] {
					t.Fatalf("seed %d: %+v is wrong about offset %d of %v", seed, p, offset, s)
				}
			}
		}
		if p = p.advance(Source{}, letters+1); p.metadata() != "" {
			t.Fatalf("seed %d: a run without a selection leaves %s", seed, p.metadata())
		}
	}
}
