package wait

import "time"

// Backoff describes pauses between attempts that double from First to Max.
type Backoff struct{ First, Max time.Duration }

// Delay returns the pause that follows n earlier pauses.
func (b Backoff) Delay(n int) time.Duration {
	if b.First > b.Max>>n {
		return b.Max
	}
	return b.First << n
}

// Sleep waits for d. It returns false if done is closed first.
func Sleep(done <-chan struct{}, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-done:
		return false
	}
}
