package txn

import "millrace/broker/base/metrics/condition"

// CheckOverdue finds the transactions that cannot end: their outcome was decided long ago, and they still lack a marker.
func (s *Service) CheckOverdue(l *condition.List) {
	n := 0
	limitMs := s.opts.ClusterTime().Add(-condition.LongWait).UnixMilli()
	for sh := range s.EachLocked {
		for id := range sh.active {
			m := sh.lookup(id)
			if m.prepared() && m.updatedMs <= limitMs {
				n++
			}
		}
	}
	if n > 0 {
		l.Add(condition.New(condition.Problem, condition.TransactionNotEnded,
			"%s cannot end, so producers and read_committed consumers wait; check the links to the partitions' leaders, and see `millrace txn list`",
			condition.Plural(n, "transaction")).IfLasting())
	}
}
