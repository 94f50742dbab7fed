package quota

import (
	"container/list"
	"strings"
	"sync"
	"time"
)

// maxBuckets bounds the buckets of one kind of quota. Clients choose their IDs, so there can be any number of owners.
const maxBuckets = 20_000

// bucket is the token bucket of one owner.
type bucket struct {
	limit
	balance float64   // negative while the owner is in debt
	at      time.Time // when balance was computed
}

// ledger holds the buckets of one kind of quota. A full bucket is the same as none, so the ledger keeps only those that
// were used recently. At maxBuckets it evicts the least recently used one, whose debt is then forgiven.
type ledger struct {
	burst   time.Duration // a full bucket holds this much of the rate
	maxDebt time.Duration // a debt that would take longer to pay is reduced to this

	mu      sync.Mutex
	buckets map[owner]*list.Element
	recent  list.List // of *bucket, most recently used first
}

// charge takes n from the owner's bucket, and returns how long the resulting debt takes to pay.
func (g *ledger) charge(l limit, now time.Time, n float64) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.bucket(l, now)
	g.take(b, n)
	return b.wait()
}

// chargeIfPaid takes n only if the bucket has no debt, and then returns 0. Otherwise it returns how long the debt takes to
// pay.
func (g *ledger) chargeIfPaid(l limit, now time.Time, n float64) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.bucket(l, now)
	wait := b.wait()
	if wait == 0 {
		g.take(b, n)
	}
	return wait
}

func (g *ledger) take(b *bucket, n float64) {
	b.balance = max(b.balance-n, -b.rate*g.maxDebt.Seconds())
}

func (b *bucket) wait() time.Duration {
	return time.Duration(max(-b.balance, 0) / b.rate * float64(time.Second))
}

// bucket returns the owner's bucket as of now. A debt from before a change of the rate is paid at the new rate.
func (g *ledger) bucket(l limit, now time.Time) *bucket {
	e := g.buckets[l.owner]
	if e == nil {
		g.makeRoom(now)
		l.owner.user, l.owner.clientID = strings.Clone(l.owner.user), strings.Clone(l.owner.clientID) // may be parts of longer strings
		e = g.recent.PushFront(&bucket{limit: l, balance: g.capacity(l), at: now})
		g.buckets[l.owner] = e
	}
	g.recent.MoveToFront(e)
	b := e.Value.(*bucket)
	g.refill(b, now)
	b.rate, b.balance = l.rate, min(b.balance, g.capacity(l))
	g.take(b, 0)
	return b
}

func (g *ledger) capacity(l limit) float64 { return l.rate * g.burst.Seconds() }

// refill adds the tokens up to now. Callers read the clock before they take the lock, so now may be in the bucket's past.
func (g *ledger) refill(b *bucket, now time.Time) {
	if now.After(b.at) {
		b.balance, b.at = min(b.balance+b.rate*now.Sub(b.at).Seconds(), g.capacity(b.limit)), now
	}
}

// makeRoom evicts up to two buckets before one is added, so that the ledger shrinks after a flood of client IDs.
func (g *ledger) makeRoom(now time.Time) {
	for range min(2, len(g.buckets)) {
		oldest := g.recent.Back()
		b := oldest.Value.(*bucket)
		g.refill(b, now)
		if b.balance < g.capacity(b.limit) && len(g.buckets) < maxBuckets {
			return
		}
		g.recent.Remove(oldest)
		delete(g.buckets, b.owner)
	}
}

func (g *ledger) len() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.buckets)
}
