package http

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/broker/base/metrics"
)

// table is a prometheus.Collector over rows.
type table struct {
	rows  []metrics.Metric
	descs []*prometheus.Desc
}

func newTable(rows []metrics.Metric) *table {
	t := &table{rows: rows}
	for _, m := range rows {
		t.descs = append(t.descs, prometheus.NewDesc("millrace_"+m.Name, m.Help, m.Labels, nil))
	}
	return t
}

func (t *table) Describe(out chan<- *prometheus.Desc) {
	for _, d := range t.descs {
		out <- d
	}
}

func (t *table) Collect(out chan<- prometheus.Metric) {
	runUnrecovered(func() { t.collect(out) })
}

func (t *table) collect(out chan<- prometheus.Metric) {
	for i, m := range t.rows {
		send := func(c prometheus.Metric, err error) {
			if err != nil {
				c = prometheus.NewInvalidMetric(t.descs[i], err)
			}
			out <- c
		}
		if m.ReadHistogram != nil {
			m.ReadHistogram(func(h metrics.Histogram, labels ...string) {
				send(prometheus.NewConstHistogram(t.descs[i], h.Count, h.Sum, h.Buckets, labels...))
			})
			continue
		}
		kind := prometheus.CounterValue
		if m.Kind == metrics.Gauge {
			kind = prometheus.GaugeValue
		}
		m.Read(func(value float64, labels ...string) {
			send(prometheus.NewConstMetric(t.descs[i], kind, value, labels...))
		})
	}
}
