package priority

import (
	"fmt"
	"sync/atomic"
)

// Levels is the number of priorities. The highest is Levels-1.
const Levels = 10

// Of returns the priority of message i. Any ten consecutive messages have all priorities.
func Of(i int64) int { return int(i * 7 % Levels) }

// Order records the order in which workers receive a backlog. The zero value is ready for concurrent use.
type Order struct {
	received atomic.Int64
	levels   [Levels]struct{ messages, positionSum atomic.Int64 }
}

// Add records the receipt of a message.
func (o *Order) Add(priority int) {
	o.levels[priority].messages.Add(1)
	o.levels[priority].positionSum.Add(o.received.Add(1))
}

// Check returns an error unless each priority arrived after the next higher one. Concurrent workers blur the order, so
// it compares mean positions. They must be at least half as far apart as in the strict order.
func (o *Order) Check() error {
	mean := func(priority int) float64 {
		return float64(o.levels[priority].positionSum.Load()) / float64(max(o.levels[priority].messages.Load(), 1))
	}
	strictDistance := float64(o.received.Load()) / Levels
	for p := range Levels - 1 {
		if mean(p)-mean(p+1) < strictDistance/2 {
			return fmt.Errorf("messages were not delivered by priority: the mean position of priority %d is %.0f, and that of %d is %.0f", p+1, mean(p+1), p, mean(p))
		}
	}
	return nil
}
