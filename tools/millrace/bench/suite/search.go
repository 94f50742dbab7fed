package suite

import (
	"math"

	"millrace/tools/millrace/bench/limit"
)

// Trial is a latency test at one rate, in the search for the greatest rate that keeps Plan.P99.
type Trial struct {
	Rate    float64 `json:"records_per_s"`
	Seconds float64 `json:"seconds"`
	P99Ms   float64 `json:"p99_ms"` // end to end
	Kept    bool    `json:"kept"`   // both the rate and the p99
}

func (r *Result) addTrial(rate float64, t Test) {
	p99 := t.EndToEnd.At(99)
	if math.IsNaN(p99) { // the cluster was so slow that too few records were measured
		p99 = 0
	}
	kept := p99 > 0 && p99 <= 1000*r.Plan.P99.Seconds() && t.RecordsPerS >= limit.KeptRate*rate
	r.Search = append(r.Search, Trial{rate, t.Seconds, p99, kept})
	if kept {
		r.GreatestRate = rate
	}
}

// nextRate bisects the rates below that of the produce test. Until a trial succeeds, it descends faster.
func (r *Result) nextRate() float64 {
	tooHigh := r.Test(Produce).RecordsPerS
	for _, t := range r.Search {
		if !t.Kept {
			tooHigh = t.Rate
		}
	}
	if r.GreatestRate == 0 {
		return math.Ceil(tooHigh / 4)
	}
	return math.Ceil((r.GreatestRate + tooHigh) / 2)
}
