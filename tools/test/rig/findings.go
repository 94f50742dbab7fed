package rig

import (
	"slices"
	"sync"
	"time"

	"millrace/tools/test/rig/history"
)

// Findings collects violations from all goroutines of a run.
type Findings struct {
	mu  sync.Mutex
	all []history.Violation
}

// Add records violations.
func (f *Findings) Add(vs ...history.Violation) {
	f.mu.Lock()
	f.all = append(f.all, vs...)
	f.mu.Unlock()
}

// List returns the violations recorded so far.
func (f *Findings) List() []history.Violation {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.all)
}

// Restarts holds the time from process start to first response, for each restart.
type Restarts []time.Duration

// Median returns the median duration, or 0 if there are none.
func (r Restarts) Median() time.Duration {
	if len(r) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(r))
	return s[len(s)/2]
}

// Max returns the longest duration, or 0 if there are none.
func (r Restarts) Max() time.Duration {
	if len(r) == 0 {
		return 0
	}
	return slices.Max(r)
}
