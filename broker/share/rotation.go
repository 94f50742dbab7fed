package share

import (
	"math/rand/v2"

	"millrace/replication/election"
)

// rotation holds the partitions of a session, and the order in which a fetch reads them. It is immutable.
//
// The order depends only on what has been delivered. An order that is derived from the requests, such as from the
// session epoch, starves some partitions of a client that sends a fixed number of acknowledgements between its fetches.
type rotation struct {
	ids   []election.PartitionID // sorted
	order []int                  // indexes into ids
}

// newRotation begins with a random order, so that a client that keeps opening sessions or changing their partitions
// gets records from all of them too.
func newRotation(ids []election.PartitionID) *rotation { return &rotation{ids, rand.Perm(len(ids))} }

// after returns the rotation that follows a fetch. The partitions that have delivered records move to the end. The first
// of them becomes the last, because it had the whole response to itself and the others got only what it had left.
func (r *rotation) after(delivered func(index int) bool) *rotation {
	order := make([]int, 0, len(r.order))
	var served []int
	for _, i := range r.order {
		if delivered(i) {
			served = append(served, i)
		} else {
			order = append(order, i)
		}
	}
	if len(served) == 0 {
		return r
	}
	return &rotation{r.ids, append(append(order, served[1:]...), served[0])}
}
