package data

// Stats are the counters and gauges of the data plane. Counters are totals since startup.
type Stats struct {
	Partitions      int64 // gauge: open partitions in log dirs that are not offline
	ProduceRequests int64
	Batches         int64
	Records         int64
	Bytes           int64
	Rejected        int64 // batches
	Verifications   int64 // calls of Produce to a transaction coordinator
	FetchRequests   int64
	FetchedBytes    int64
	Parked          int64 // gauge: fetches that wait for data
	ColdFetches     int64
	Sessions        int64 // gauge: fetch sessions
}

// Stats returns the current values. They are read one at a time and are not a consistent snapshot.
func (s *Service) Stats() Stats {
	st := Stats{
		Partitions:      s.replicas.OnlinePartitions(),
		ProduceRequests: s.produced.requests.Load(),
		Batches:         s.produced.batches.Load(),
		Records:         s.produced.records.Load(),
		Bytes:           s.produced.bytes.Load(),
		Verifications:   s.produced.verifications.Load(),
		FetchRequests:   s.fetched.requests.Load(),
		FetchedBytes:    s.fetched.bytes.Load(),
		Parked:          s.parked.Parked(),
		ColdFetches:     s.fetched.cold.Load(),
		Sessions:        int64(s.sessions.len()),
	}
	for _, n := range s.Rejections() {
		st.Rejected += n
	}
	return st
}
