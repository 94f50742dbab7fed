package quota

import (
	"time"

	"millrace/broker/meta"
)

// Mutations applies controller_mutation_rate to one request (KIP-599). A nil *Mutations admits everything.
type Mutations struct {
	limiter *Limiter
	limit   limit
	strict  bool
	until   time.Time // the end of the client's wait
}

// Mutations returns the quota of a request, or nil if the client has none. A strict quota refuses topics while the client
// is in debt. It is for the versions whose clients know THROTTLING_QUOTA_EXCEEDED; other clients only have to wait.
func (l *Limiter) Mutations(set *meta.QuotaSet, user, clientID string, strict bool) *Mutations {
	q := findLimit(set, Mutation, user, clientID)
	if !q.exists() {
		return nil
	}
	return &Mutations{limiter: l, limit: q, strict: strict}
}

// Admit reports whether the partitions of one topic may be created or deleted, and if so charges them.
func (m *Mutations) Admit(now time.Time, partitions int) bool {
	if m == nil {
		return true
	}
	g := &m.limiter.ledgers[Mutation]
	if !m.strict {
		m.until = now.Add(g.charge(m.limit, now, float64(partitions)))
		return true
	}
	wait := g.chargeIfPaid(m.limit, now, float64(partitions))
	if wait > 0 {
		m.until = now.Add(wait)
	}
	return wait == 0
}

// ThrottleMs returns the throttle_time_ms of the response: what is left of the wait. It must be called only once.
func (m *Mutations) ThrottleMs(now time.Time) int32 {
	if m == nil || !m.until.After(now) {
		return 0
	}
	wait := m.limiter.impose(Mutation, m.limit, min(m.until.Sub(now), maxWait))
	return int32((wait + time.Millisecond - 1).Milliseconds())
}
