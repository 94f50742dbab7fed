package txn

import (
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/metrics/condition"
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

// CheckOverdue finds the transactions that cannot end.
func (s *Service) CheckOverdue(l *condition.List) {
	n := s.Overdue(condition.LongWait)
	if n > 0 {
		l.Add(condition.New(condition.Problem, condition.TransactionNotEnded,
			"%s cannot end, so producers and read_committed consumers wait; check the links to the partitions' leaders, and see `millrace txn list`",
			condition.Plural(n, "transaction")).IfLasting())
	}
}
