package server

import (
	"testing"
	"time"

	"millrace/net/wait"
)

func TestRequestsAreCountedByDuration(t *testing.T) {
	s := &Server{loops: []*loop{{}, {}}}
	for i, d := range []time.Duration{-time.Second, 0, 63 * time.Microsecond, 64 * time.Microsecond, time.Hour} {
		s.loops[i%2].recordDuration(3, d)
	}
	s.loops[0].recordDuration(-1, 0)
	s.loops[0].recordDuration(numAPIKeys, 0)
	n := 0
	for key, d := range s.Durations() {
		n++
		if key != 3 || d.Buckets[0] != 3 || d.Buckets[1] != 1 || d.Buckets[wait.HistogramBuckets-1] != 1 {
			t.Errorf("API %d: %v", key, d.Buckets)
		}
	}
	if n != 1 {
		t.Errorf("%d APIs", n)
	}
}
