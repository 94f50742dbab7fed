package grouplag

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"millrace/broker/base/metrics"
	"millrace/net/wire"
)

// A group's lag in a topic is measured in two ways. The lag in records is the number of records that the group has yet to
// finish. The lag in time is how long the oldest of them has waited. A partition whose lag in time is known is called timed.

// maxRecordLagSeries bounds the series of group_lag_records on /metrics. There is one for each topic of each group, so clients
// control their number.
const maxRecordLagSeries = 10_000

// maxTimeLagSeries bounds the series of each metric of the lag in time, such as group_lag_seconds.
const maxTimeLagSeries = 2500

// maxPartitionLagSeries bounds the series on /metrics/partitions. A subscription of a few bytes can cover very many
// partitions.
const maxPartitionLagSeries = 250_000

// Metrics returns the metrics of consumer lag on /metrics.
func (m *Monitor) Metrics() []metrics.Metric {
	return metrics.OncePerScrape(func() scrape {
		groups := m.Groups()
		return scrape{
			groups:     groups,
			recordLags: largestRecordLags(groups, maxRecordLagSeries),
			timeLags:   longestTimeLags(groups, maxTimeLagSeries),
		}
	}, metricRows)
}

// scrape is the data from which all metrics of one scrape are read.
type scrape struct {
	groups     []Group
	recordLags []lagSeries // the series of group_lag_records
	timeLags   []lagSeries // the series of each metric of the lag in time
}

// metricRows returns the metrics. read returns the data of the current scrape.
func metricRows(read func() scrape) []metrics.Metric {
	// timeMetric builds a metric of the lag in time. It leaves out each series whose value is not known. A value that must
	// cover the whole topic is known only if Topic.allTimed is set, which means that every partition was timed.
	timeMetric := func(name, help string, value func(t *Topic) (v float64, known bool)) metrics.Metric {
		return metrics.Metric{Name: name, Help: help, Kind: metrics.Gauge, Labels: []string{"group", "topic"}, Read: func(emit func(float64, ...string)) {
			for _, s := range read().timeLags {
				if v, known := value(s.Topic); known {
					emit(v, s.group, s.Name)
				}
			}
		}}
	}
	lagRecords := metrics.Metric{
		Name: "group_lag_records", Kind: metrics.Gauge, Labels: []string{"group", "topic"},
		Help: "Records of a topic that could be delivered now, and that a group has yet to commit or acknowledge. Reported by the group's coordinator, " +
			"for its 10,000 largest values. Absent while unknown.",
		Read: func(emit func(float64, ...string)) {
			for _, s := range read().recordLags {
				emit(float64(s.Lag), s.group, s.Name)
			}
		},
	}
	unknownLag := metrics.Value("groups_with_unknown_lag",
		"Groups whose lag is unknown, because a partition's leader or a share coordinator did not answer.",
		metrics.Gauge, func() (n int64) {
			for _, g := range read().groups {
				n += metrics.OneIf(g.Lag == Unknown)
			}
			return n
		})
	return []metrics.Metric{
		lagRecords,
		unknownLag,
		timeMetric("group_lag_seconds", "How long the oldest record of a topic that a group has yet to finish has waited, or 0. "+
			"A lower bound if the record is only in remote storage. Absent while unknown.",
			func(t *Topic) (float64, bool) { return float64(t.timing.LagSeconds), t.allTimed }),
		timeMetric("group_last_commit_age_seconds", "Age of a group's newest commit in a topic. Absent for a share group.",
			func(t *Topic) (float64, bool) {
				return float64(t.timing.LastCommitSeconds), t.timing.LastCommitSeconds >= 0
			}),
		timeMetric("group_catch_up_seconds",
			"When a group's lag in a topic will be 0 at its present trend: +Inf for never, and 0 without an estimate.",
			func(t *Topic) (float64, bool) {
				if t.timing.NotCatchingUp {
					return math.Inf(1), true
				}
				return float64(t.timing.CatchUpSeconds), t.allTimed
			}),
		timeMetric("group_stuck_partitions",
			"Partitions of a topic in which a running group has had records to finish, and made no progress for 2 minutes.",
			func(t *Topic) (float64, bool) { return float64(t.timing.StuckPartitions), true }),
	}
}

// lagSeries is the source of one series: the lag of one group in one topic.
type lagSeries struct {
	group string // the value of the label "group"
	*Topic
}

// firstSeries returns a series for each included topic of each group. If that makes more than limit series, it sorts them
// with the function order, and keeps only the first ones.
func firstSeries(groups []Group, limit int, included func(*Topic) bool, order func(a, b *Topic) int) (series []lagSeries) {
	for _, g := range groups {
		label := wire.Identifier(g.Name) // shortens a long name, and replaces invalid UTF-8
		for i := range g.Topics {
			if t := &g.Topics[i]; included(t) {
				series = append(series, lagSeries{label, t})
			}
		}
	}
	if len(series) <= limit {
		return series
	}
	// Names break ties, so that the same series stay from one scrape to the next.
	slices.SortFunc(series, func(a, b lagSeries) int {
		return cmp.Or(order(a.Topic, b.Topic), cmp.Compare(a.group, b.group), cmp.Compare(a.Name, b.Name))
	})
	return series[:limit]
}

// largestRecordLags returns at most limit of the topics whose lag in records is known. It prefers the largest lags.
func largestRecordLags(groups []Group, limit int) []lagSeries {
	isKnown := func(t *Topic) bool { return t.Lag != Unknown }
	return firstSeries(groups, limit, isKnown, func(a, b *Topic) int { return cmp.Compare(b.Lag, a.Lag) })
}

// longestTimeLags returns at most limit of the topics that have a timed partition. It prefers the topics in which the group is
// stuck, and then those in which it is furthest behind in time.
func longestTimeLags(groups []Group, limit int) []lagSeries {
	isTimed := func(t *Topic) bool { return len(t.timed) > 0 }
	return firstSeries(groups, limit, isTimed, func(a, b *Topic) int {
		// 1 for a stuck topic, however many of its partitions are stuck.
		aStuck, bStuck := min(a.timing.StuckPartitions, 1), min(b.timing.StuckPartitions, 1)
		// Comparing whole minutes keeps small changes of the lag from changing which series are reported.
		aMinutes, bMinutes := a.timing.LagSeconds/60, b.timing.LagSeconds/60
		return cmp.Or(cmp.Compare(bStuck, aStuck), cmp.Compare(bMinutes, aMinutes))
	})
}

// smallestGroups returns the groups with the fewest partitions: as many groups as fit into a total of limit partitions.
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
					for partition, lag := range t.Partitions {
						emit(float64(lag), label, t.Name, strconv.Itoa(int(partition)))
					}
				}
			}
		},
	}
}
