package fair

import (
	"maps"
	"net/netip"
	"sync"
	"time"
)

// maxRateKeys bounds the memory of a Rate.
const maxRateKeys = 16384

// Rate allows Burst events for each key at once, and then one in each Interval. Any goroutine may use it.
type Rate[Key comparable] struct {
	Burst    int
	Interval time.Duration

	mu sync.Mutex
	// clearAt holds when each key's events are forgotten. An event postpones that by Interval.
	clearAt map[Key]time.Time
}

// Exhausted reports whether one more event would exceed the rate.
func (r *Rate[Key]) Exhausted(key Key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Until(r.clearAt[key]) > time.Duration(r.Burst-1)*r.Interval
}

// Count records an event. Beyond maxRateKeys it forgets arbitrary keys, because refusing new ones would let anybody lock them out.
func (r *Rate[Key]) Count(key Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if r.clearAt == nil {
		r.clearAt = map[Key]time.Time{}
	}
	if len(r.clearAt) >= maxRateKeys {
		maps.DeleteFunc(r.clearAt, func(_ Key, at time.Time) bool { return at.Before(now) })
		maps.DeleteFunc(r.clearAt, func(Key, time.Time) bool { return len(r.clearAt) > maxRateKeys*3/4 })
	}
	r.clearAt[key] = now.Add(max(r.clearAt[key].Sub(now), 0) + r.Interval)
}

// Network returns the addresses that count as one with a. One machine may have a whole IPv6 subnet.
func Network(a netip.Addr) netip.Prefix {
	network, _ := a.Unmap().Prefix(min(a.Unmap().BitLen(), 64))
	return network
}
