package window

import (
	"cmp"
	"slices"
)

// Round is the progress of one fetch in a Set. Its caller alternates Next and Offer, and then calls End. The set may
// change between the calls.
//
// Clients hand the records of a response to the application in the order of their offsets. So a round ends, or is cut,
// where the next record would break the order of the levels.
type Round struct {
	set   *Set
	bound int64
	at    Position
	// top and last are the level of the first acquired record, and the position of the latest one.
	top  int
	last Position
	cut  bool

	// Deliveries holds the acquired records. End sorts them.
	Deliveries []Delivery
	// Filtered and Expired count the records that were passed over or given up for those reasons.
	Filtered, Expired int64
	// Mixed means that the deliveries may not be in the order of their levels. See cuts.
	Mixed bool
}

// cuts detects that new records of high levels arrive as often as the members fetch. Each response would then be cut
// after those few records, and the lower levels would starve although the consumers have time for them. Rounds then go
// on instead of being cut. They still acquire the highest levels first.
type cuts struct {
	// score rises with each cut that new records have caused, and falls with each round that needs none.
	score int
	// top is the highest level of the last round if that was cut, and otherwise 0, which no cut round has. In a backlog
	// that does not grow, it only falls.
	top int
}

// mixingScore is the score from which rounds go on.
const mixingScore = 8

// Begin starts a round over the offsets below bound.
func (s *Set) Begin(bound int64) Round { return Round{set: s, bound: bound} }

// Idle notes that a fetch has found nothing, so that no level is starving.
func (s *Set) Idle() { s.cuts = cuts{} }

// Next returns the offset at which to read next, or false if the round is over.
func (r *Round) Next() (offset int64, ok bool) {
	if r.at, ok = r.set.Next(r.bound); !ok || len(r.Deliveries) == 0 {
		return r.at.Offset, ok
	}
	if r.at.Level <= r.last.Level && r.at.Offset > r.last.Offset {
		return r.at.Offset, true
	}
	r.cut = r.cut || r.at.Level < r.last.Level
	r.Mixed = r.Mixed || r.cut && r.set.cuts.score >= mixingScore
	return r.at.Offset, r.Mixed
}

// Freed reports whether the record that Next has returned is one whose key an ordered set has read before.
func (r *Round) Freed() bool { return r.set.order != nil && r.at.Offset < r.set.order.known }

func (r *Round) took(acquired []Delivery) {
	if len(acquired) == 0 {
		return
	}
	if len(r.Deliveries) == 0 {
		r.top = r.at.Level
	}
	r.Deliveries = append(r.Deliveries, acquired...)
	r.last = Position{acquired[len(acquired)-1].Last, r.at.Level}
}

// End completes the round.
func (r *Round) End() {
	if len(r.Deliveries) == 0 { // otherwise the write of an acknowledgement will store what was passed over
		for _, w := range r.set.windows {
			w.due = w.due || w.passed
		}
		return
	}
	switch c := &r.set.cuts; {
	case !r.cut:
		*c = cuts{score: max(c.score-1, 0)}
	case c.top > 0 && r.top >= c.top:
		*c = cuts{min(c.score+1, 2*mixingScore), r.top}
	default:
		c.top = r.top
	}
	slices.SortFunc(r.Deliveries, func(a, b Delivery) int { return cmp.Compare(a.First, b.First) })
	joined, exact := r.Deliveries[:0], Request{Exact: true}
	for _, d := range r.Deliveries {
		if n := len(joined); n > 0 { // a record is acquired twice if its lock has ended during the round
			d.First = max(d.First, joined[n-1].Last+1)
		}
		if d.First <= d.Last {
			joined = exact.appendDelivery(joined, d)
		}
	}
	r.Deliveries = joined
}
