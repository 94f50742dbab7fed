package sharestate

import (
	"slices"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/fair"
)

const (
	// partitionOverheadBytes is the memory of a share partition apart from its names, its levels and its batches.
	partitionOverheadBytes = 224
	// smallBatches is the number of batches for which a share partition is charged from its creation. They always fit, and
	// so does one more for each level.
	smallBatches = 16
)

// unknownOwner holds the state that Kafka has created. As fair.Node it could use up the limit.
var unknownOwner = fair.User{Name: "an unknown user", Authenticated: true}

func overLimit(err error) *refusal {
	return &refusal{kerr.PolicyViolation, "The share coordinator is at a limit: " + err.Error() + "."}
}

// size returns the memory of a share partition with this state.
func (s *State) size(k Key, owner fair.User) int64 {
	return s.Outcomes.RangeBytes() + int64(partitionOverheadBytes+len(k.Group)+len(owner.Name)+
		len(s.Levels)*int(unsafe.Sizeof(State{}))+max(s.batchCount(), smallBatches)*int(unsafe.Sizeof(Batch{})))
}

// trim frees the memory of batches that have been removed.
func (s *State) trim() {
	if cap(s.Batches) > len(s.Batches)+len(s.Batches)/2+1 {
		s.Batches = append([]Batch(nil), s.Batches...)
	}
	for i := range s.Levels {
		s.Levels[i].trim()
	}
}

// changed completes a change of p's state, and charges the owner for it whatever the limit.
func (sh *shard) changed(k Key, p *sharePartition) {
	p.trim()
	sh.noteArchiving(k, p)
	p.DeliveryCompleteCount = p.completeCount()
	sh.svc.bytes.Set(&p.held, fair.Holding{User: p.held.User, Amount: p.size(k, p.held.User)})
}

// admit reports whether p may get the state next. A write that adds no batches needs no share, unless p has many
// batches beyond the share. Otherwise a client could go on moving those away from the front, and add new ones there.
func (sh *shard) admit(k Key, p *sharePartition, next *State) bool {
	small, before, after := smallBatches+len(next.Levels), p.batchCount(), next.batchCount()
	if after <= small || after <= before && p.excess+after-before <= small {
		p.excess = max(p.excess+min(after-before, 0), 0)
		return true
	}
	owner := p.held.User
	err := sh.svc.bytes.Grow(&p.held, owner, max(next.size(k, owner)-p.held.Amount, 0), 0)
	if err == nil {
		p.excess = 0
	}
	return err == nil
}

// front returns the part of a change that is stored even beyond the limit: its start offsets, and the state of the first
// offsets from there. Those offsets can have only a few batches. Because their delivery counts are stored, they are
// finished in the end, so the group advances. s is the state with all of the change applied.
func (s *State) front(change State) State {
	if len(change.Levels) == 0 {
		change.Batches = batchesBelow(change.Batches, s.StartOffset, smallBatches)
		return change
	}
	change.Batches, change.Levels = batchesBelow(change.Batches, s.StartOffset, 1), slices.Clone(change.Levels)
	for i := range change.Levels {
		start := s.StartOffset
		if len(s.Levels) > 0 {
			start = s.Levels[i].StartOffset
		}
		change.Levels[i].Batches = batchesBelow(change.Levels[i].Batches, start, 1)
	}
	return change
}

// batchesBelow returns the parts of batches that lie below start+n.
func batchesBelow(batches []Batch, start, n int64) (below []Batch) {
	start = max(start, 0)
	for _, b := range batches {
		if b.FirstOffset-start >= n {
			continue
		}
		b.LastOffset = start + min(b.LastOffset-start, n-1)
		below = append(below, b)
	}
	return below
}

// equal reports whether s and other say the same of every offset.
func (s State) equal(other State) bool {
	return s.StartOffset == other.StartOffset && slices.Equal(s.Batches, other.Batches) && slices.EqualFunc(s.Levels, other.Levels, State.equal)
}
