package segment

import "math"

// ExpireAllProducers does what housekeeping does once the producers have been idle for long.
func (l *Log) ExpireAllProducers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.Expire(math.MaxInt64)
}
