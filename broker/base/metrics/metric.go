package metrics

import (
	"sync"
	"sync/atomic"

	"millrace/broker/base/metrics/condition"
	"millrace/net/wait"
)

// Kind is the Prometheus type of a metric.
type Kind int

const (
	Counter Kind = iota // never decreases
	Gauge
)

// Metric describes one metric family. Its values are read at scrape time, so this package adds no cost to counting.
type Metric struct {
	Name   string // without the millrace_ prefix; the name of a counter ends in _total
	Help   string
	Kind   Kind
	Labels []string
	// Read calls emit for each series, with one value for each label. It may be called from any goroutine and must not
	// block. A scrape reads the metrics one at a time, in their order.
	Read func(emit func(value float64, labels ...string))
	// ReadHistogram replaces Read and Kind for a histogram.
	ReadHistogram func(emit func(h Histogram, labels ...string))
}

// Histogram is a snapshot of a Prometheus histogram.
type Histogram struct {
	Count   uint64
	Sum     float64
	Buckets map[float64]uint64 // cumulative counts by upper bound; the +Inf bucket is Count
}

// Value returns a Metric with a single series and no labels.
func Value(name, help string, kind Kind, read func() int64) Metric {
	return Metric{Name: name, Help: help, Kind: kind, Read: func(emit func(float64, ...string)) { emit(float64(read())) }}
}

// Fields returns a function that makes metrics from the fields of the statistics that read returns.
func Fields[S any](prefix string, read func() S) func(name, help string, kind Kind, f func(S) int64) Metric {
	return func(name, help string, kind Kind, f func(S) int64) Metric {
		return Value(prefix+name, help, kind, func() int64 { return f(read()) })
	}
}

// OneIf returns the value of a gauge for a condition.
func OneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// OncePerScrape returns metrics that share one call of read in each scrape, for statistics that visit every partition or
// group. A scrape reads the metrics in order, so the first one makes the call.
func OncePerScrape[S any](read func() S, build func(read func() S) []Metric) []Metric {
	var reading sync.Mutex // keeps a concurrent scrape from storing older counters
	var latest atomic.Pointer[S]
	rows := build(func() S { return *latest.Load() })
	first := rows[0].Read
	rows[0].Read = func(emit func(float64, ...string)) {
		reading.Lock()
		latest.Store(new(read()))
		reading.Unlock()
		first(emit)
	}
	return rows
}

// NewHistogram converts per-bucket counts to the cumulative counts that Prometheus expects.
func NewHistogram(l wait.Histogram) Histogram {
	h := Histogram{Sum: l.Sum.Seconds(), Buckets: map[float64]uint64{}}
	for i, n := range l.Buckets {
		h.Count += uint64(n)
		if i < wait.HistogramBuckets-1 {
			h.Buckets[(l.FirstBound << i).Seconds()] = h.Count
		}
	}
	return h
}

// Conditions returns the metric that counts the conditions of a node.
func Conditions(current func() condition.List) Metric {
	return Metric{
		Name: "conditions", Kind: Gauge, Labels: []string{"kind", "severity"},
		Help: "What is wrong with this node. The severity is warning, problem or unready. `millrace cluster status` has the messages.",
		Read: func(emit func(float64, ...string)) {
			counts := map[[2]string]float64{{string(condition.NoController), string(condition.Unready)}: 0} // so that the metric always exists
			for _, c := range current() {
				counts[[2]string{string(c.Kind), string(c.Severity)}]++
			}
			for labels, n := range counts {
				emit(n, labels[:]...)
			}
		},
	}
}
