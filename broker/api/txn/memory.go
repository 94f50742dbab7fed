package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/fair"
)

// Estimates of memory, in bytes.
const (
	// idOverheadBytes is an idle ID apart from its name and its owner's: the metadata and a slot of the map.
	idOverheadBytes = 160
	// listedBytes is an entry of ListTransactions apart from its ID. An ID counts as at least listedFactor times its entry, because
	// that response has no pages. The default of 256 MiB then keeps it below the 100 MiB that clients read.
	listedBytes, listedFactor = 32, 3
	// transactionBytes is an open transaction without partitions.
	transactionBytes = 512
	// partitionBytes is a partition of an open transaction, with its copies while the markers are sent.
	partitionBytes = 60

	// minOpenBytes lets one user have a transaction of 100,000 partitions.
	minOpenBytes = 16 << 20
)

// idHolding returns what an ID in the state m holds of Service.idBytes.
func idHolding(id string, m metadata) fair.Holding {
	if m.state == dead {
		return fair.Holding{}
	}
	return fair.Holding{User: m.owner, Amount: int64(max(idOverheadBytes+len(id)+len(m.owner.Name), listedFactor*(listedBytes+len(id))))}
}

// openHolding returns what an ID in the state m holds of Service.openBytes.
func openHolding(m metadata) fair.Holding {
	if !m.open() {
		return fair.Holding{}
	}
	return fair.Holding{User: m.owner, Amount: int64(transactionBytes + partitionBytes*len(m.partitions) + m.partitions.encodedBytes())}
}

// recount notes that the committed state of an ID has changed. It refuses nothing.
func (s *Service) recount(id string, old, next metadata) {
	s.idBytes.Set(new(idHolding(id, old)), idHolding(id, next))
	s.openBytes.Set(new(openHolding(old)), openHolding(next))
}

// reservation is the memory of a state whose record is being written.
type reservation struct{ id, open fair.Holding }

func (s *Service) release(r *reservation) {
	s.idBytes.Release(&r.id)
	s.openBytes.Release(&r.open)
}

// reserve takes the memory that next needs beyond the committed state. It sets the owner of an ID that r initializes.
func (t *transaction) reserve(r *request, next *metadata) (held reservation, _ *kerr.Error) {
	svc, old := t.sh.svc, t.sh.lookup(t.id)
	switch {
	case next.state == empty && (old.state == dead || old.owner != r.user):
		next.owner = r.user
		t.sh.expireEarly(r.user)
		err := svc.idBytes.Grow(&held.id, r.user, idHolding(t.id, *next).Amount, 0)
		if err != nil && old.state == dead {
			return held, kerr.PolicyViolation
		}
		if err != nil {
			next.owner = old.owner // an ID that exists goes on working
		}
	case next.state == ongoing && t.pending != nil: // each write in flight has its own copy of the partitions
		err := svc.openBytes.Grow(&held.open, next.owner, openHolding(*next).Amount, 0)
		if err != nil {
			return held, errTransactionEnding
		}
	case next.state == ongoing:
		err := svc.openBytes.Grow(&held.open, next.owner, openHolding(*next).Amount-openHolding(old).Amount, 0)
		if err != nil {
			return held, kerr.PolicyViolation
		}
	}
	return held, nil
}

const (
	// minIdle is how long an ID must have been idle before expireEarly deletes it.
	minIdle = time.Hour
	// earlyExpiryInterval bounds how often expireEarly visits the IDs of a shard.
	earlyExpiryInterval = time.Second
)

// expireEarly deletes the oldest quarter of a user's IDs in the shard, if memory is short and the user holds much of it.
// Applications such as Flink use a new ID for every transaction, and would reach the limit long before their IDs expire.
func (sh *shard) expireEarly(u fair.User) {
	used, nowMs := &sh.svc.idBytes, sh.svc.opts.ExpiryMs()
	if used.Total() <= used.Size/2 || used.Held(u) <= used.Size/16 || nowMs-sh.expiredEarlyMs < earlyExpiryInterval.Milliseconds() {
		return
	}
	sh.expiredEarlyMs = nowMs
	var idle []string
	owned := 0
	for id, m := range sh.ids {
		if m.owner != u {
			continue
		}
		owned++
		if nowMs-m.updatedMs >= minIdle.Milliseconds() && sh.active[id] == nil {
			idle = append(idle, id)
		}
	}
	if len(idle) == 0 {
		return
	}
	slices.SortFunc(idle, func(a, b string) int { return cmp.Compare(sh.ids[a].updatedMs, sh.ids[b].updatedMs) })
	idle = idle[:min(len(idle), owned/4+1)]
	for _, id := range idle {
		sh.transaction(id).write(&absent, func(*kerr.Error) {})
	}
	sh.svc.log.Info("deleting idle transactional IDs because their memory is short", "partition", sh.Index, "ids", len(idle), "user", u.String())
}
