package consumed

import "millrace/broker/base/metrics/condition"

// Stats are the gauges of a Service, and its counters since startup.
type Stats struct {
	Partitions int64 // gauge: led partitions of queues
	Held       int64 // gauge: those that have records, and a named group without a trusted position
	Retaining  int64 // gauge: those that keep too many finished records

	Checks, DeletedRecords, ExpiredRecords, FailedQueries int64
}

// Stats returns the current values. It visits every partition.
func (s *Service) Stats() Stats {
	c := &s.stats
	out := Stats{Checks: c.checks.Load(), DeletedRecords: c.deletedRecords.Load(), ExpiredRecords: c.expiredRecords.Load(), FailedQueries: c.failedQueries.Load()}
	for _, p := range s.partitions.All() {
		if p.IsLeader() {
			out.Partitions++
		}
		if p.held.Load() {
			out.Held++
		}
		if p.retained.Load() > 0 {
			out.Retaining++
		}
	}
	return out
}

const retainsKind condition.Kind = "queue-retains" // the Subject is the partition

// Check finds the partitions that keep too many finished records, or cannot tell which are finished.
func (s *Service) Check(l *condition.List) {
	for _, p := range s.partitions.All() {
		if group := p.untrustedGroup.Load(); group != nil {
			l.Add(condition.New(condition.Warning, retainsKind,
				"%s keeps its records, because the position of group %q was beyond the log end or is from before an unclean election; "+
					"stop the group, and move it with `millrace group seek`", p.String(), *group).AboutPartition(p.Topic, p.Index).IfLasting())
		} else if n := p.retained.Load(); n > 0 {
			l.Add(condition.New(condition.Warning, retainsKind,
				"%s keeps %d MiB of finished records behind an unfinished one; `millrace trace %s %d:%d` shows the oldest record",
				p.String(), n>>20, p.Topic, p.Index, p.LogStartOffset()).AboutPartition(p.Topic, p.Index).IfLasting())
		}
	}
}
