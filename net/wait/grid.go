package wait

import "time"

// GridInterval is the shortest period of the work that an idle node does. Other periods should be multiples of it.
const GridInterval = 250 * time.Millisecond

// gridOrigin is the Unix epoch on the monotonic clock. Nodes whose clocks agreed when they started thus share the grid, and
// setting the clock later changes no interval.
var gridOrigin = func() time.Time {
	now := time.Now()
	return now.Add(-time.Duration(now.UnixNano()))
}()

// UntilTick returns the time until the next multiple of interval on the grid. It is positive, and at most interval.
func UntilTick(interval time.Duration) time.Duration { return UntilTickAt(time.Now(), interval) }

// UntilTickAt is UntilTick for a given reading of the clock.
func UntilTickAt(now time.Time, interval time.Duration) time.Duration {
	return interval - (now.Sub(gridOrigin)%interval+interval)%interval
}

// RoundUp extends a pause that begins now to the next multiple of GridInterval on the grid.
func RoundUp(pause time.Duration) time.Duration {
	return pause + UntilTickAt(time.Now().Add(pause), GridInterval)
}

// NextTick returns a channel that receives once, at the next multiple of interval on the grid. A loop that also waits for
// other events must keep the channel until it has received, or it can miss every tick.
func NextTick(interval time.Duration) <-chan time.Time { return time.After(UntilTick(interval)) }

// Ticks is a loop that runs at each multiple of interval on the grid, until done is closed. The first run may come at once.
// Like a time.Ticker, it makes up for only one of the ticks that a slow body or a paused process has missed.
func Ticks(done <-chan struct{}, interval time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		tick := time.NewTimer(UntilTick(interval))
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			tick.Reset(UntilTick(interval))
			if !yield() {
				return
			}
		}
	}
}
