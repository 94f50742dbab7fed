package consumed

import (
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
)

// Metrics returns the metrics of the deletion of acknowledged records.
func (s *Service) Metrics() []metrics.Metric {
	return []metrics.Metric{
		metrics.Value("queue_partitions",
			"Partitions that this broker leads with retention.consumed.groups, or with queue.max.bytes and a delay or TTL.",
			metrics.Gauge, s.counting((*partition).IsLeader)),
		metrics.Value("queue_held_partitions",
			"Led partitions that keep records, because a group in retention.consumed.groups has no usable position.",
			metrics.Gauge, s.counting(func(p *partition) bool { return p.held.Load() })),
		metrics.Value("queue_deleted_records_total",
			"Offsets deleted because all named groups had acknowledged them, or could no longer receive them.",
			metrics.Counter, s.stats.deletedRecords.Load),
		metrics.Value("queue_retaining_partitions",
			"Led partitions that keep far more finished records than queue.max.bytes, behind an older record that is not finished.",
			metrics.Gauge, s.counting(func(p *partition) bool { return p.retained.Load() > 0 })),
		metrics.Value("queue_expired_records_total",
			"Expired records that the leader passed over for a consumer group, or for a group without a position.",
			metrics.Counter, s.stats.expiredRecords.Load),
		metrics.Value("queue_checks_total",
			"Times that a leader has checked the positions of a partition's groups. An idle partition causes hardly any.",
			metrics.Counter, s.stats.checks.Load),
		metrics.Value("queue_failed_queries_total", "Requests for the position of a group that failed.",
			metrics.Counter, s.stats.failedQueries.Load),
	}
}

// counting returns a function that counts the partitions with a property.
func (s *Service) counting(has func(*partition) bool) func() int64 {
	return func() (n int64) {
		for _, p := range s.partitions.All() {
			if has(p) {
				n++
			}
		}
		return n
	}
}

const retainsKind condition.Kind = "queue-retains" // the Subject is the partition

// Check finds the partitions that keep too many finished records, or cannot tell which are finished.
func (s *Service) Check(l *condition.List) {
	for _, p := range s.partitions.All() {
		if group := p.untrustedGroup.Load(); group != nil {
			l.Add(condition.New(condition.Warning, retainsKind,
				"%s keeps its records, because the position of group %q was beyond the log end or is from before an unclean election; "+
					"stop the group, and move it with `millrace group seek`",
				p.String(), *group).AboutPartition(p.Topic, p.Index).IfLasting())
		} else if n := p.retained.Load(); n > 0 {
			l.Add(condition.New(condition.Warning, retainsKind,
				"%s keeps %d MiB of finished records behind an unfinished one; `millrace trace %s %d:%d` shows the oldest record",
				p.String(), n>>20, p.Topic, p.Index, p.LogStartOffset()).AboutPartition(p.Topic, p.Index).IfLasting())
		}
	}
}
