package mirror

import (
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
)

// stats describes one mirror on this broker.
type stats struct {
	name                                            string
	partitions, stopped, failing, lagRecords, lagMs int64
	bytes, records, skipped                         int64
	// These are 0 except on the mirror's supervisor.
	paused, problems, leftBehind int64
}

func (s *Service) stats() (all []stats) {
	im := s.Image()
	for _, l := range link.All(im) {
		a := s.localAnswer(l.Name)
		x := stats{name: l.Name, bytes: a.Leader.Bytes, records: a.Leader.Records, skipped: a.Leader.Skipped}
		for _, partitions := range a.Leader.Partitions {
			for _, p := range partitions {
				x.partitions++
				x.stopped += metrics.OneIf(p.State == mirrors.Stopped)
				x.failing += metrics.OneIf(p.State == mirrors.Failing)
				x.lagRecords, x.lagMs = x.lagRecords+p.LagRecords(), max(x.lagMs, p.LagMs)
			}
		}
		if f := a.Findings; f != nil {
			x.lagRecords += f.Unseen
			x.paused, x.problems = metrics.OneIf(l.Mode == link.Paused), int64(len(f.Problems))
			for _, t := range l.TopicsIn(im, link.Promoted) {
				if !t.Failover {
					x.leftBehind += describeTopic(im, l, t, &gathered{findings: *f}).LeftBehind
				}
			}
		}
		all = append(all, x)
	}
	return all
}

// Metrics returns the metrics of mirrors.
func (s *Service) Metrics() []metrics.Metric { return metrics.OncePerScrape(s.stats, metricRows) }

func metricRows(read func() []stats) []metrics.Metric {
	row := func(name, help string, kind metrics.Kind, value func(stats) float64) metrics.Metric {
		return metrics.Metric{Name: "mirror_" + name, Help: help, Kind: kind, Labels: []string{"mirror"}, Read: func(emit func(float64, ...string)) {
			for _, x := range read() {
				emit(value(x), x.name)
			}
		}}
	}
	return []metrics.Metric{
		row("partitions", "Mirrored partitions that this broker leads.", metrics.Gauge, func(x stats) float64 { return float64(x.partitions) }),
		row("stopped_partitions", "Led partitions that are not copied until an operator acts.", metrics.Gauge, func(x stats) float64 { return float64(x.stopped) }),
		row("failing_partitions", "Led partitions whose copy has been failing for some seconds, and is retried.", metrics.Gauge,
			func(x stats) float64 { return float64(x.failing) }),
		row("lag_records", "Offsets that the source was last seen to have beyond the led partitions.", metrics.Gauge,
			func(x stats) float64 { return float64(x.lagRecords) }),
		row("lag_seconds", "Age of the oldest change that a led partition may lack. It grows while the source cannot be reached.", metrics.Gauge,
			func(x stats) float64 { return float64(x.lagMs) / 1000 }),
		row("copied_bytes_total", "Bytes of batches copied from the source.", metrics.Counter, func(x stats) float64 { return float64(x.bytes) }),
		row("copied_records_total", "Offsets copied from the source.", metrics.Counter, func(x stats) float64 { return float64(x.records) }),
		row("skipped_records_total", "Offsets that the source deleted before they were copied, and that were allowed to be skipped.", metrics.Counter,
			func(x stats) float64 { return float64(x.skipped) }),
		row("paused", "1 on one broker while the mirror is paused.", metrics.Gauge, func(x stats) float64 { return float64(x.paused) }),
		row("problems", "Reasons why topics, configs, offsets, ACLs or quotas are not copied. One broker reports them.", metrics.Gauge,
			func(x stats) float64 { return float64(x.problems) }),
		row("left_behind_records", "Offsets written to the source after their topic was promoted. One broker reports them.", metrics.Gauge,
			func(x stats) float64 { return float64(x.leftBehind) }),
	}
}

// Check adds the conditions of the mirrors.
func (s *Service) Check(l *condition.List) {
	for _, x := range s.stats() {
		add := func(kind condition.Kind, what string, n int64) {
			if n > 0 {
				l.Add(condition.New(condition.Warning, kind, "the mirror %s has %s (%d); run `millrace mirror status %[1]s`", x.name, what, n).About(x.name))
			}
		}
		add(condition.MirrorStopped, "stopped partitions", x.stopped)
		add(condition.MirrorFailing, "partitions or topics that it fails to copy", x.failing+x.problems)
		add(condition.MirrorLeftBehind, "records on its source that were written after the promotion", x.leftBehind)
	}
}
