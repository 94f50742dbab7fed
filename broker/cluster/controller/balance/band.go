package balance

import (
	"cmp"
	"math"
	"slices"
)

// band is a range of loads around their mean. It includes the integers next to the mean, so it can always be reached
// in steps of one.
type band struct{ low, high, mean, halfWidth int64 }

// gauge reads one kind of load of n brokers or disks.
type gauge struct {
	n    int
	load func(i int) int64
}

// band returns the loads that differ from the mean by at most the given fraction of it, or by at most least.
func (g gauge) band(fraction float64, least int64) band {
	var sum int64
	for i := range g.n {
		sum += g.load(i)
	}
	mean := float64(sum) / float64(max(g.n, 1))
	half := max(mean*fraction, float64(least))
	return band{
		low:  int64(min(math.Floor(mean), math.Ceil(mean-half))),
		high: int64(max(math.Ceil(mean), math.Floor(mean+half))),
		mean: int64(mean), halfWidth: int64(half),
	}
}

func (g gauge) within(b band) bool {
	for i := range g.n {
		if load := g.load(i); load < b.low || load > b.high {
			return false
		}
	}
	return true
}

// shortfall returns how much must go from one load to the other until both are in the band.
func (b band) shortfall(from, to int64) int64 { return max(from-b.high, b.low-to) }

// even calls transfer for the fullest and the emptiest, again and again, until all loads are in the band or no pair is
// left for which transfer has not failed. transfer must narrow the gap or return false. even reports whether any call
// has succeeded; if so, a pair that has failed may succeed in another run.
//
// Racks or a huge partition can make the band unreachable. Pairs that are already close are therefore skipped.
func (g gauge) even(b band, transfer func(from, to int) bool) (changed bool) {
	order := make([]int, g.n)
	for i := range order {
		order[i] = i
	}
	failed := make([]bool, g.n*g.n)
	transferOnce := func() bool {
		slices.SortFunc(order, func(i, j int) int { return cmp.Or(cmp.Compare(g.load(i), g.load(j)), cmp.Compare(i, j)) })
		for _, from := range slices.Backward(order) {
			for _, to := range order {
				if g.load(from)-g.load(to) <= max(b.halfWidth, 1) || b.shortfall(g.load(from), g.load(to)) <= 0 {
					break
				}
				if !failed[from*g.n+to] && transfer(from, to) {
					return true
				}
				failed[from*g.n+to] = true
			}
		}
		return false
	}
	for transferOnce() {
		changed = true
	}
	return changed
}
