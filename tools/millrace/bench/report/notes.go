package report

import (
	"fmt"
	"slices"
	"strings"

	"millrace/bench/load"
	"millrace/tools/millrace/bench/suite"
)

const (
	// busyClient is the share of its machine's CPU time above which the client may be the limit.
	busyClient = 0.8
	// shortSeconds is the length below which a throughput test mostly measures buffers and caches.
	shortSeconds = 2
	// keptRate is the share of the requested rate that counts as keeping up.
	keptRate = 0.9
)

// Notes returns what a reader must know before trusting or comparing the figures.
func Notes(results []suite.Result) (notes []string) {
	labels := Labels(results)
	var durability []string
	for i, r := range results {
		durability = append(durability, labels[i]+" "+r.Cluster.Durability()+".")
	}
	notes = append(notes, "Durability differs between brokers and configs, and a flush takes time. "+strings.Join(durability, " "))
	var different []string
	for _, row := range loadRows(results) {
		if row.Differs() {
			different = append(different, strings.ToLower(row.Name))
		}
	}
	if different != nil {
		notes = append(notes, "These runs are not directly comparable. They differ in: "+strings.Join(different, ", ")+".")
	}
	if slices.ContainsFunc(results, func(r suite.Result) bool { return r.Cluster.Local }) {
		notes = append(notes, "The client and the brokers shared a machine, so they competed for CPUs and no network was measured.")
	}
	if slices.ContainsFunc(results, func(r suite.Result) bool { return r.Plan.ProduceRate > 0 && r.Test(suite.Produce).Name != "" }) {
		notes = append(notes, "The produce test was limited by --produce-rate, so it does not show the highest throughput.")
	}
	if slices.ContainsFunc(results, func(r suite.Result) bool { return r.Cluster.Kind == load.Kafka }) {
		notes = append(notes, "Kafka is slow until its JVM has warmed up. If the brokers had just started, run the benchmark again.")
	}
	for i, r := range results {
		var short []string
		for _, t := range r.Tests {
			switch {
			case t.Name == suite.Latency && t.RecordsPerS < keptRate*float64(r.Plan.Rate):
				notes = append(notes, fmt.Sprintf("%s: the latency test reached only %.0f of %d records/s, so its latencies are mostly time in a queue. Lower --rate.",
					labels[i], t.RecordsPerS, r.Plan.Rate))
			case t.ClientCPUS > busyClient*t.Seconds*float64(r.Client.CPUs):
				notes = append(notes, fmt.Sprintf("%s: the client used nearly all CPUs of its machine in the %s test, and may have been the limit.", labels[i], t.Name))
			}
			if t.Name != suite.Latency && t.Seconds < shortSeconds {
				short = append(short, t.Name)
			}
		}
		if short != nil {
			notes = append(notes, fmt.Sprintf("%s: %s took less than %d s. Raise --max-bytes and --duration for a steady figure.", labels[i], strings.Join(short, " and "), shortSeconds))
		}
	}
	return notes
}
