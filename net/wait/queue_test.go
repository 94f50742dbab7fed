package wait

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestAQueueKeepsItsOrderAndNoRemovedItems(t *testing.T) {
	var q Queue[int]
	var want []int
	random := rand.New(rand.NewPCG(1, 2))
	for i := 1; i < 5000; i++ {
		if len(want) == 0 || random.IntN(2) == 0 {
			q.Push(i)
			want = append(want, i)
		} else if q.Pop() == want[0] {
			want = want[1:]
		}
		kept := slices.DeleteFunc(slices.Clone(q.items[:cap(q.items)]), func(v int) bool { return v == 0 })
		if !slices.Equal(q.Items(), want) || !slices.Equal(kept, want) || len(q.items) > 2*q.Len() {
			t.Fatalf("step %d: %+v, want %v", i, q, want)
		}
	}
}
