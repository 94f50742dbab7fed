package txn

import (
	"time"

	"millrace/broker/coordinator"
)

// Outages returns the partitions of StateTopic that this broker leads and does not serve.
func (s *Service) Outages() []coordinator.Outage { return s.runtime.Outages() }

// Overdue counts the transactions whose outcome was decided at least d ago, and that still lack a marker.
func (s *Service) Overdue(d time.Duration) (n int) {
	limitMs := s.opts.ClusterTime().Add(-d).UnixMilli()
	for _, sh := range s.runtime.Machines() {
		sh.Lock()
		for id := range sh.active {
			m := sh.lookup(id)
			if (m.state == prepareCommit || m.state == prepareAbort) && m.updatedMs <= limitMs {
				n++
			}
		}
		sh.Unlock()
	}
	return n
}
