package group

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the group coordinator.
func (s *Service) Metrics() []metrics.Metric { return metrics.OncePerScrape(s.Stats, metricRows) }

func metricRows(read func() Stats) []metrics.Metric {
	return []metrics.Metric{
		{Name: "groups", Help: "Groups of all types by state.", Kind: metrics.Gauge, Labels: []string{"state"}, Read: func(emit func(float64, ...string)) {
			for state, n := range read().Groups {
				emit(float64(n), state.String())
			}
		}},
		{Name: "groups_by_type", Help: "Groups by protocol: classic, consumer, share or streams.", Kind: metrics.Gauge, Labels: []string{"type"}, Read: func(emit func(float64, ...string)) {
			for t, n := range read().Types {
				emit(float64(n), Type(t).String())
			}
		}},
		metrics.Value("group_assignments_total", "Target assignments computed for consumer, share and streams groups.", metrics.Counter, func() int64 { return read().Assignments }),
		metrics.Value("group_exclusive_failovers_total", "Standbys that became the active member of an exclusive group.", metrics.Counter, func() int64 { return read().Promotions }),
		metrics.Value("group_bytes", "Bytes of memory held by groups, which group.coordinator.max.bytes bounds.", metrics.Gauge, func() int64 { return read().Bytes }),
		metrics.Value("group_members", "Members of all groups.", metrics.Gauge, func() int64 { return int64(read().Members) }),
		metrics.Value("committed_offsets", "Committed offsets stored, over all groups and partitions.", metrics.Gauge, func() int64 { return int64(read().Offsets) }),
		metrics.Value("group_open_transactions", "Open transactions that have committed offsets.", metrics.Gauge, func() int64 { return int64(read().Transactions) }),
	}
}

// OffsetMetric returns the metric of committed offsets on /metrics/partitions.
func (s *Service) OffsetMetric() metrics.Metric {
	return metrics.Metric{Name: "group_offset", Help: "The offset committed by a group.", Kind: metrics.Gauge,
		Labels: []string{"group", "topic", "partition"}, Read: s.emitOffsets}
}
