package wait

import "time"

// Ticks is a loop that runs at each tick of a new time.Ticker, until done is closed.
func Ticks(done <-chan struct{}, interval time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			if !yield() {
				return
			}
		}
	}
}

// Wake sends to c unless that would block. With a buffer of one, the receiver wakes once for any number of calls.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed. Nothing may be sent to c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
