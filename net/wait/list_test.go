package wait

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestAListIsLinkedInBothDirections(t *testing.T) {
	type element struct{ Links[element] }
	var l List[element, *element]
	var want []*element
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 5000 {
		switch e, op := new(element), random.IntN(5); {
		case op == 0:
			l.Push(e)
			want = append(want, e)
		case op == 1:
			l.PushFront(e)
			want = slices.Insert(want, 0, e)
		case len(want) > 0:
			i := random.IntN(len(want))
			l.Remove(want[i])
			want = slices.Delete(want, i, i+1)
		}
		forward, backward := l.First, l.Last
		for i := range want {
			if forward != want[i] || backward != want[len(want)-1-i] {
				t.Fatalf("step %d: wrong element at distance %d from an end", step, i)
			}
			forward, backward = forward.Next, backward.Prev
		}
		if forward != nil || backward != nil {
			t.Fatalf("step %d: more than %d elements", step, len(want))
		}
	}
}
