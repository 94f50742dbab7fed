package window

import (
	"math"
	"time"
)

// MaxBackingOff is the number of records in back-off at which a window delivers no new ones. Without it, a group whose
// consumers fail on everything would keep a state for each record of its backlog.
const MaxBackingOff = 10_000

// Backoff is the wait between a failed delivery and the next one. The zero value means no wait.
type Backoff struct {
	Initial, Max time.Duration
	Multiplier   float64
}

// after returns the wait after the given number of failed deliveries.
func (b Backoff) after(deliveries int16) time.Duration {
	if b.Initial <= 0 {
		return 0
	}
	if wait := float64(b.Initial) * math.Pow(b.Multiplier, float64(deliveries-1)); wait < float64(b.Max) {
		return time.Duration(wait)
	}
	return b.Max
}
