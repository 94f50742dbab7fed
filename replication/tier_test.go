package replication

import (
	"testing"

	"millrace/net/fair"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// busyStore is a TierReader that notes on whose behalf it is asked.
type busyStore struct {
	TierReader
	users []fair.User
}

func (s *busyStore) FindTime(_ *Partition, u fair.User, _ *isr.Tier, _, _ int64) (from, upTo int64, _ error) {
	s.users = append(s.users, u)
	return 0, 0, ErrTierBusy
}

type userSlot struct {
	batch.Unlimited
	user fair.User
}

func (s userSlot) User() fair.User { return s.user }

func TestASearchTakesItsUsersShareOfTheCacheAndNeedNotWait(t *testing.T) {
	store, alice := new(busyStore), fair.User{Name: "alice"}
	p := &Partition{node: &Node{opts: NodeOptions{Tier: store}}}
	search := p.TimeSearch(NonBlocking{userSlot{user: alice}})
	_, err := search.findInStore(segment.TimeSearch{}, &isr.Tier{End: 1}, 1, 0, true)
	if err != ErrTierBusy || len(store.users) != 1 || store.users[0] != alice {
		t.Errorf("the search gives %v, and has asked for %v", err, store.users)
	}
}
