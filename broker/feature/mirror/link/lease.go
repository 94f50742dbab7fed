package link

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/replication/election"
)

// Lease gives one command the right to make the source read-only and to undo that. Without it, a promotion that gives up could make
// the source writable under another one. It ends at UntilMs, or when its broker is fenced or has restarted.
type Lease struct {
	Token       string `json:"token"`
	Broker      int32  `json:"broker"`
	BrokerEpoch int64  `json:"broker_epoch"`
	UntilMs     int64  `json:"until_ms"` // 0 releases it
}

var leases = meta.Resource{Name: "mirror-leases"}

// LastLease returns the lease that was taken last, which may have ended. It returns the zero Lease if that was released.
func (l Link) LastLease(im *meta.Image) Lease { return decode[Lease](im.Overrides(leases)[l.Name]) }

func (e *edit) currentLease() Lease { return e.link.LastLease(e.im) }

func (e *edit) setLease(wanted Lease) error {
	held := e.currentLease()
	holder, _ := e.im.Broker(held.Broker)
	valid := held.UntilMs > e.nowMs && holder.Status != election.Fenced && int64(holder.Epoch) == held.BrokerEpoch
	switch {
	case wanted.UntilMs == 0 && held.Token == wanted.Token:
		e.add(&meta.ConfigRecord{Resource: leases, Key: e.link.Name})
	case wanted.UntilMs == 0:
	case valid && held.Token != wanted.Token:
		return refuse(kerr.OperationNotAttempted, "another promotion is in progress on node %d", held.Broker)
	default:
		e.add(put(leases, e.link.Name, wanted))
	}
	return nil
}

// Freezing sets Topic.Frozen, if Lease is still the token of the last lease.
type Freezing struct {
	Topics []string `json:"topics"`
	Frozen bool     `json:"frozen,omitempty"`
	Lease  string   `json:"lease"`
}

var errLeaseLost = refuse(kerr.OperationNotAttempted, "another promotion has taken over; try again")

func (e *edit) setFrozen(f *Freezing) error {
	if f.Lease != e.currentLease().Token {
		return errLeaseLost
	}
	for _, name := range f.Topics {
		t, known := e.link.Topic(e.im, name)
		switch {
		case known && f.Frozen && !slices.Contains(t.FrozenBy, f.Lease):
			t.Frozen, t.FrozenBy = true, append(t.FrozenBy, f.Lease)
			e.putTopic(t)
		case known && !f.Frozen && t.Frozen:
			t.Frozen, t.FrozenBy = false, nil
			e.putTopic(t)
		}
	}
	return nil
}
