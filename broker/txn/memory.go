package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/fair"
)

// Estimates of memory, in bytes.
const (
	// idOverheadBytes is an idle ID apart from its name and its owner's: the metadata and a slot of the map.
	idOverheadBytes = 160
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
	return fair.Holding{User: m.owner, Amount: int64(idOverheadBytes + len(id) + len(m.owner.Name))}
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
