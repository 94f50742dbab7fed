package wait

import (
	"maps"
	"testing"
)

func TestRequestsDuringARoundShareTheNext(t *testing.T) {
	stop := make(chan struct{})
	c := NewCoalescer[string, int](stop, 2)
	first := c.Add(1, "a")
	var last map[string]int
	var dropped <-chan struct{}
	c.Run(func(round map[string]int) {
		last = round
		if !IsClosed(first) {
			c.Add(2, "b")
			c.Add(3, "b", "c", "beyond the limit")
			return
		}
		dropped = c.Add(4, "d")
		close(stop)
	})
	if !maps.Equal(last, map[string]int{"b": 3, "c": 3}) {
		t.Errorf("the last round has %v", last)
	}
	if !IsClosed(dropped) || !IsClosed(c.Add(5, "e")) {
		t.Error("a request waits after the stop")
	}
}
