package window

import "math"

// Unfinished says that the records of some priority levels at the offsets in [From, To) are in one state. The offsets may
// also hold records that the group will pass over.
type Unfinished struct {
	From, To  int64
	Levels    uint16 // one bit for each level
	State     State
	Delivered bool // at least once
}

// Unfinished returns all offsets that are not finished, in no order. Those of each level end with an unbounded range.
func (s *Set) Unfinished() (all []Unfinished) {
	for level, w := range s.windows {
		levels := uint16(1 << level)
		if len(s.windows) == 1 {
			levels = uint16(allLevels)
		}
		for _, r := range w.runs {
			u := Unfinished{r.first, r.last + 1, levels, r.state, r.deliveries > 0}
			if n := len(all); n > 0 && all[n-1] == (Unfinished{all[n-1].From, u.From, levels, u.State, u.Delivered}) {
				all[n-1].To = u.To
			} else {
				all = append(all, u)
			}
		}
		all = append(all, Unfinished{From: w.end, To: math.MaxInt64, Levels: levels, State: Available})
	}
	return all
}
