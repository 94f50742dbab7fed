package grouplag

import (
	"cmp"
	"slices"
	"strconv"

	"millrace/broker/metrics"
	"millrace/net/wire"
)

// maxLagSeries bounds the series of group lag on /metrics, whose number clients control.
const maxLagSeries = 10_000

// maxPartitionLagSeries does the same for /metrics/partitions. A subscription of a few bytes can cover very many partitions.
const maxPartitionLagSeries = 250_000

// Metrics returns the metrics of consumer lag on /metrics.
func (m *Monitor) Metrics() []metrics.Metric { return metrics.OncePerScrape(m.Groups, metricRows) }

func metricRows(read func() []Group) []metrics.Metric {
	return []metrics.Metric{{
		Name: "group_lag_records", Kind: metrics.Gauge, Labels: []string{"group", "topic"},
		Help: "Records of a topic that could be delivered now, and that a group has yet to commit or acknowledge. Reported by the group's coordinator, " +
			"for its 10,000 largest values. Absent while unknown.",
		Read: func(emit func(float64, ...string)) {
			for _, s := range largestLags(read(), maxLagSeries) {
				emit(float64(s.lag), s.group, s.topic)
			}
		},
	}, metrics.Value("groups_with_unknown_lag", "Groups whose lag is unknown, because a partition's leader or a share coordinator did not answer.",
		metrics.Gauge, func() (n int64) {
			for _, g := range read() {
				n += metrics.OneIf(g.Lag == Unknown)
			}
			return n
		}),
	}
}

type lagSeries struct {
	group, topic string
	lag          int64
}

// largestLags returns at most limit of the known lags.
func largestLags(groups []Group, limit int) (series []lagSeries) {
	for _, g := range groups {
		label := wire.Identifier(g.Name)
		for _, t := range g.Topics {
			if t.Lag != Unknown {
				series = append(series, lagSeries{label, t.Name, t.Lag})
			}
		}
	}
	if len(series) <= limit {
		return series
	}
	// Names break ties, so that the same series stay from one scrape to the next.
	slices.SortFunc(series, func(a, b lagSeries) int {
		return cmp.Or(cmp.Compare(b.lag, a.lag), cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic))
	})
	return series[:limit]
}

// smallestGroups returns as many groups as have at most limit partitions in all.
func smallestGroups(groups []Group, limit int) []Group {
	groups = slices.Clone(groups)
	slices.SortFunc(groups, func(a, b Group) int {
		return cmp.Or(cmp.Compare(a.Partitions, b.Partitions), cmp.Compare(a.Name, b.Name))
	})
	for i, g := range groups {
		limit -= g.Partitions
		if limit < 0 {
			return groups[:i]
		}
	}
	return groups
}

// PartitionMetric returns the metric of consumer lag on /metrics/partitions.
func (m *Monitor) PartitionMetric() metrics.Metric {
	return metrics.Metric{
		Name: "group_partition_lag_records", Kind: metrics.Gauge, Labels: []string{"group", "topic", "partition"},
		Help: "Records of a partition that a group has yet to commit or acknowledge. Reported by the group's coordinator. Absent while unknown.",
		Read: func(emit func(float64, ...string)) {
			for _, g := range smallestGroups(m.Groups(), maxPartitionLagSeries) {
				label := wire.Identifier(g.Name)
				for _, t := range g.Topics {
					for partition, lag := range t.Partitions() {
						emit(float64(lag), label, t.Name, strconv.Itoa(int(partition)))
					}
				}
			}
		},
	}
}
