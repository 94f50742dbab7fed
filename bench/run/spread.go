package main

import (
	"fmt"
	"slices"
)

// spread is the median, minimum and maximum of a set of values.
type spread struct{ median, low, high float64 }

// spreadOf returns the spread of values, or zeros if there are none.
func spreadOf(values []float64) spread {
	if len(values) == 0 {
		return spread{}
	}
	s := slices.Sorted(slices.Values(values))
	m := s[len(s)/2]
	if len(s)%2 == 0 {
		m = (s[len(s)/2-1] + m) / 2
	}
	return spread{m, s[0], s[len(s)-1]}
}

func (s spread) format(places int) string {
	if s.low == s.high {
		return fmt.Sprintf("%.*f", places, s.median)
	}
	return fmt.Sprintf("%.*f (%.*f-%.*f)", places, s.median, places, s.low, places, s.high)
}

// spread returns the spread of one figure over the rows of a cell. ok is false if the cell has no rows.
func (r *rows) spread(c cell, figure func(row) float64) (s spread, ok bool) {
	var values []float64
	for _, x := range r.of(c) {
		values = append(values, figure(x))
	}
	return spreadOf(values), len(values) > 0
}

// figure is a value of a row and its format. Tables with columns use places, and lines of text use unit.
type figure struct {
	of     func(row) float64
	places int
	unit   string
}

// The figures that several suites have targets for.
var (
	throughput = figure{mbPerS, 0, "MB/s"}
	cpuCost    = figure{cpuPerGB, 2, "broker CPU s/GB"}
	recordRate = figure{of: func(x row) float64 { return x.RecordsPerS }}
	memory     = figure{of: rssMiB}
	publishP99 = figure{publishMs("p99"), 2, "ms"}
)

func endToEnd(q string) figure { return figure{endToEndMs(q), 2, "ms"} }

// to returns the figure with another number of decimal places.
func (f figure) to(places int) figure { f.places = places; return f }

func mbPerS(x row) float64    { return x.MBPerS }
func cpuPerGB(x row) float64  { return x.BrokerCPUGB }
func userPerGB(x row) float64 { return x.BrokerUserS / max(x.GB(), 1e-9) }
func sysPerGB(x row) float64  { return x.BrokerSysS / max(x.GB(), 1e-9) }
func rssMiB(x row) float64    { return x.BrokerRSSMiB }

func publishMs(q string) func(row) float64  { return func(x row) float64 { return x.LatencyMs[q] } }
func endToEndMs(q string) func(row) float64 { return func(x row) float64 { return x.E2EMs[q] } }
