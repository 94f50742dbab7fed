package replication

import (
	"testing"

	"pgregory.net/rapid"
)

// Whatever the order in which appends come in, each leaves the queue exactly once, and none before its end is covered.
func TestEveryAppendLeavesTheQueueOnceAndInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q ackQueue
		waiting, next := map[int]int64{}, 0
		t.Repeat(map[string]func(*rapid.T){
			"push": func(t *rapid.T) {
				for _, end := range rapid.SliceOfN(rapid.Int64Range(1, 500), 1, 100).Draw(t, "ends") {
					waiting[next] = end
					q.push(pendingAck{endOffset: end, token: next})
					next++
				}
			},
			"remove": func(t *rapid.T) {
				token := rapid.IntRange(0, next).Draw(t, "token")
				if _, want := waiting[token]; q.remove(nil, token) != want {
					t.Fatalf("removal of append %d did not report %v", token, want)
				}
				delete(waiting, token)
			},
			"pop": func(t *rapid.T) {
				offset, last := rapid.Int64Range(0, 500).Draw(t, "offset"), int64(0)
				for a, ok := q.pop(offset); ok; a, ok = q.pop(offset) {
					if a.endOffset != waiting[a.token] || a.endOffset > offset || a.endOffset < last {
						t.Fatalf("got %+v after end %d at offset %d", a, last, offset)
					}
					delete(waiting, a.token)
					last = a.endOffset
				}
				for token, end := range waiting {
					if end <= offset {
						t.Fatalf("append %d with end %d still waits at offset %d", token, end, offset)
					}
				}
			},
		})
	})
}
