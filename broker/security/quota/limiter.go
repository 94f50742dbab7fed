package quota

import (
	"container/list"
	"net/netip"
	"sync/atomic"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// maxWait bounds a client's wait. A muted connection is not read, so the broker does not notice meanwhile if the client
// has left.
const maxWait = 5 * time.Minute

// Throttle describes a wait or a refusal. The names that do not separate the quota's clients are empty.
type Throttle struct {
	Kind           Kind
	Rate           float64
	User, ClientID string
	Address        netip.Addr
	Wait           time.Duration
}

// Limiter holds the buckets of one node.
type Limiter struct {
	throttled func(Throttle)
	rules     atomic.Pointer[rules]
	ledgers   [numKinds]ledger
	counters  [numKinds]struct{ throttles, waited atomic.Int64 }
}

// rules is the immutable part of a metadata image that a Limiter applies.
type rules struct {
	set       *meta.QuotaSet
	addresses map[netip.Addr]float64 // see addressRates
	connects  limit
	listeners map[string]int32 // connection rates by listener
}

// NewLimiter returns a Limiter without quotas. throttled is called for every wait and refusal, and must not block.
func NewLimiter(c config.Quotas, throttled func(Throttle)) *Limiter {
	l := &Limiter{throttled: throttled}
	for kind := range numKinds {
		g := &l.ledgers[kind]
		g.burst, g.maxDebt, g.buckets = c.Burst, maxWait, make(map[owner]*list.Element)
		switch kind {
		case Mutation: // one request may create thousands of partitions
			g.burst, g.maxDebt = c.MutationBurst, 24*time.Hour
		case AddressConnects, BrokerConnects: // new connections must get through soon after a flood
			g.burst, g.maxDebt = c.ConnectionBurst, 10*time.Second
		}
	}
	l.rules.Store(&rules{set: new(meta.QuotaSet)})
	return l
}

// Update makes the quotas of im apply, and reports whether those of any entity have changed. Calls must not overlap.
func (l *Limiter) Update(im *meta.Image) (changed bool) {
	next := *l.rules.Load()
	if changed = next.set != im.Quotas(); changed {
		next.set, next.addresses = im.Quotas(), addressRates(im.Quotas())
	}
	next.connects = limit{rate: float64(im.Config.Quotas.ConnectionRate)}
	next.listeners = im.Config.ConnectionRateOn
	l.rules.Store(&next)
	return changed
}

// impose counts and reports a wait, and returns it.
func (l *Limiter) impose(kind Kind, q limit, wait time.Duration) time.Duration {
	if wait > 0 {
		l.counters[kind].throttles.Add(1)
		l.counters[kind].waited.Add(int64(wait))
		l.throttled(Throttle{kind, q.rate, q.owner.user, q.owner.clientID, q.owner.address, wait})
	}
	return wait
}

// Connect decides about a new connection (KIP-612). ok is false if its address is over its rate. Otherwise wait is how long
// the connection has to wait for the broker's rate. Refused connections are not charged, so they delay nobody else.
func (l *Limiter) Connect(now time.Time, from netip.Addr) (wait time.Duration, ok bool) {
	r := l.rules.Load()
	q := limit{r.addresses[from], owner{address: from}}
	if !q.exists() {
		q.rate = r.addresses[netip.Addr{}]
	}
	if q.exists() && l.impose(AddressConnects, q, l.ledgers[AddressConnects].chargeIfPaid(q, now, 1)) > 0 {
		return 0, false
	}
	if r.connects.exists() {
		wait = l.impose(BrokerConnects, r.connects, l.ledgers[BrokerConnects].charge(r.connects, now, 1))
	}
	return wait, true
}

// ConnectTo charges a connection that Connect has accepted to its listener, and returns how long it has to wait for the
// listener's rate.
func (l *Limiter) ConnectTo(now time.Time, listener string) time.Duration {
	rate, ok := l.rules.Load().listeners[listener]
	if !ok {
		return 0
	}
	q := limit{float64(max(rate, 1)), owner{listener: listener}} // as for the broker's rate, 0 means 1
	return l.impose(BrokerConnects, q, l.ledgers[BrokerConnects].charge(q, now, 1))
}
