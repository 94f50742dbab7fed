package visible

import "iter"

// Stats are the totals of a Reader. A record counts each time that it is examined.
type Stats struct {
	ScannedBytes     int64
	Records          [Expired + 1]int64 // by verdict
	RewrittenBatches int64
}

// RecordsByVerdict yields the name and the count of each verdict.
func (s Stats) RecordsByVerdict() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for v, n := range s.Records {
			if !yield(Verdict(v).String(), n) {
				return
			}
		}
	}
}

// Stats returns the current totals.
func (r *Reader) Stats() Stats {
	st := Stats{ScannedBytes: r.scannedBytes.Load(), RewrittenBatches: r.rewrittenBatches.Load()}
	for v := range st.Records {
		st.Records[v] = r.records[v].Load()
	}
	return st
}

func (r *Reader) count(s *scan) {
	r.scannedBytes.Add(int64(s.scannedBytes))
	r.rewrittenBatches.Add(s.rewrittenBatches)
	for v, n := range s.records {
		if n > 0 {
			r.records[v].Add(n)
		}
	}
}
