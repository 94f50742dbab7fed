package txn

import (
	"time"

	"millrace/broker/api/coordinator"
)

// Stats is a snapshot of a Service's counts.
type Stats struct {
	IDs        int           // transactional IDs
	IDBytes    int64         // their memory, as transactional.ids.max.bytes counts it
	Open       int           // transactions that are ongoing or wait for their markers
	OldestOpen time.Duration // the age of the oldest of them, or 0
	Loading    int           // partitions of StateTopic that are being loaded

	// These count from the start of the process. Aborts includes Timeouts.
	Commits, Aborts, Timeouts, MarkerRetries int64
}

// Stats returns the current counts. It visits every open transaction, but no idle ID.
func (s *Service) Stats() Stats {
	st := Stats{
		IDBytes: s.idBytes.Total(), Commits: s.commits.Load(), Aborts: s.aborts.Load(), Timeouts: s.timeouts.Load(),
		MarkerRetries: s.markers.retries.Load(),
	}
	now := s.opts.ClusterTime()
	for sh := range s.EachLocked {
		if sh.State().InProgress() {
			st.Loading++
		} else if sh.State() == coordinator.Active {
			st.IDs += len(sh.ids)
		}
		for id := range sh.active {
			if m := sh.lookup(id); m.open() {
				st.Open++
				st.OldestOpen = max(st.OldestOpen, now.Sub(time.UnixMilli(m.startMs)))
			}
		}
	}
	return st
}
