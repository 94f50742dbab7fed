package report

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"millrace/bench/load"
	"millrace/tools/client/display"
	"millrace/tools/millrace/bench/suite"
)

// Row is a line of a table, with one value for each result.
type Row struct {
	Name   string
	Values []string
}

// Differs reports whether the results disagree.
func (r Row) Differs() bool { return len(slices.Compact(slices.Clone(r.Values))) > 1 }

// figure is a number in a result. It is NaN if it was not measured.
type figure struct {
	name, unit string
	of         func(suite.Result) float64
}

func throughput(test, name, unit string, of func(suite.Test) float64) figure {
	return figure{name, unit, func(r suite.Result) float64 {
		if t := r.Test(test); t.Name != "" {
			return of(t)
		}
		return math.NaN()
	}}
}

func mbPerS(t suite.Test) float64      { return t.MBPerS }
func recordsPerS(t suite.Test) float64 { return t.RecordsPerS }

func endToEnd(t suite.Test) suite.Percentiles     { return t.EndToEnd }
func acknowledged(t suite.Test) suite.Percentiles { return t.Acknowledged }

func latency(name string, of func(suite.Test) suite.Percentiles, percent float64) figure {
	label := fmt.Sprint("p", percent)
	if percent == 100 {
		label = "max"
	}
	return figure{name + " " + label, "ms", func(r suite.Result) float64 { return of(r.Test(suite.Latency)).At(percent) }}
}

// format returns three significant digits or a whole number with commas, and a dash for NaN.
func format(v float64) string {
	switch {
	case math.IsNaN(v):
		return "-"
	case v < 10:
		return fmt.Sprintf("%.2f", v)
	case v < 100:
		return fmt.Sprintf("%.1f", v)
	}
	return display.Count(v)
}

// Size formats bytes with decimal units, like the rates. The size of a usual record stays exact.
func Size[N int | int64](bytes N) string {
	value, unit := float64(bytes), "B"
	for _, larger := range []string{"KB", "MB", "GB", "TB", "PB"} {
		if value < 1000 || bytes < 10_000 {
			break
		}
		value, unit = value/1000, larger
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", value), ".0") + unit
}

func row(results []suite.Result, name string, value func(suite.Result) string) Row {
	out := Row{Name: name}
	for _, r := range results {
		out.Values = append(out.Values, value(r))
	}
	return out
}

func (f figure) measured(results []suite.Result) bool {
	return slices.ContainsFunc(results, func(r suite.Result) bool { return !math.IsNaN(f.of(r)) })
}

// Figures returns the table of measurements.
func Figures(results []suite.Result) (rows []Row) {
	figures := []figure{
		throughput(suite.Produce, "Produce", "MB/s", mbPerS), throughput(suite.Produce, "Produce", "records/s", recordsPerS),
		throughput(suite.Consume, "Consume", "MB/s", mbPerS), throughput(suite.Consume, "Consume", "records/s", recordsPerS),
	}
	for _, percent := range []float64{50, 99, 99.9, 100} {
		figures = append(figures, latency("End-to-end", endToEnd, percent))
	}
	for _, percent := range []float64{50, 99, 99.9, 100} {
		figures = append(figures, latency("Acknowledgement", acknowledged, percent))
	}
	for _, f := range figures {
		if f.measured(results) {
			rows = append(rows, row(results, f.name+", "+f.unit, func(r suite.Result) string { return format(f.of(r)) }))
		}
	}
	return rows
}

// Labels returns a different name for each result.
func Labels(results []suite.Result) (labels []string) {
	for i, r := range results {
		label := r.Label
		if slices.ContainsFunc(slices.Delete(slices.Clone(results), i, i+1), func(other suite.Result) bool { return other.Label == r.Label }) {
			label += fmt.Sprintf(" (%d)", i+1)
		}
		labels = append(labels, label)
	}
	return labels
}

// loadRows returns the conditions that must be equal for results to be comparable.
func loadRows(results []suite.Result) []Row {
	of := func(name string, value func(suite.Plan) string) Row {
		return row(results, name, func(r suite.Result) string { return value(r.Plan) })
	}
	return []Row{
		loadName(results), generator(results),
		of("Batches", func(p suite.Plan) string {
			if p.BatchRecords == 0 {
				return "up to 1MB"
			}
			return "up to " + display.Plural(p.BatchRecords, "record")
		}),
		of("Records", func(p suite.Plan) string { return fmt.Sprintf("%v, %s", Size(p.RecordBytes), p.Payload) }),
		of("Keys", func(p suite.Plan) string { return display.Count(float64(p.Keys)) }),
		of("Consumers while producing", func(p suite.Plan) string { return strconv.FormatBool(p.Consumers) }),
		of("Partitions", func(p suite.Plan) string { return strconv.Itoa(p.Partitions) }),
		of("Replicas", func(p suite.Plan) string { return strconv.Itoa(p.Replicas) }),
		of("Acks", func(p suite.Plan) string { return p.Acks }),
		of("Compression", func(p suite.Plan) string { return p.Compression }),
		of("Clients", func(p suite.Plan) string {
			return display.Plural(p.Clients, "producer") + ", " + display.Plural(cmp.Or(p.ConsumerCount*p.FanOut, p.Clients), "consumer")
		}),
		latencyRate(results),
		of("Produce test rate", func(p suite.Plan) string { return rateText(p.ProduceRate) }),
		of("Limits", func(p suite.Plan) string {
			return fmt.Sprintf("%v a test, %v in all", p.Duration, Size(p.MaxBytes))
		}),
		row(results, "Security", func(r suite.Result) string { return r.Cluster.Security }),
		row(results, "Client machine", func(r suite.Result) string { return r.Client.Machine }),
	}
}

func rateText(rate int) string {
	if rate == 0 {
		return "unlimited"
	}
	return display.Count(float64(rate)) + " records/s"
}

// Summary returns what was measured and how, for the head of a terminal's table.
func Summary(results []suite.Result) []Row {
	rows := []Row{Versions(results), loadName(results), generator(results), verified(results)}
	if slices.ContainsFunc(results, func(r suite.Result) bool { return r.Test(suite.Latency).Name != "" }) {
		rows = append(rows, latencyRate(results))
	}
	return rows
}

func latencyRate(results []suite.Result) Row {
	return row(results, "Latency test rate", func(r suite.Result) string { return rateText(r.Plan.Rate) })
}

func loadName(results []suite.Result) Row {
	return row(results, "Load", func(r suite.Result) string { return cmp.Or(r.Plan.Load, "-") })
}

func generator(results []suite.Result) Row {
	return row(results, "Load generator", func(r suite.Result) string {
		if r.Plan.Raw {
			return "raw client; franz-go for latency"
		}
		return "franz-go"
	})
}

func verified(results []suite.Result) Row {
	return row(results, "Produced records", func(r suite.Result) string {
		switch produced := r.Test(suite.Produce); {
		case produced.Verified:
			return "verified as read"
		case produced.Name == "":
			return "no produce test"
		case !r.Plan.Raw:
			return "not verified, as always with franz-go"
		}
		return "not verified"
	})
}

// Versions returns the brokers' product and version. It lists the brokers if their versions differ.
func Versions(results []suite.Result) Row {
	return row(results, "Version", func(r suite.Result) string {
		c := r.Cluster
		if c.Version == "" {
			return c.Kind + ", version unknown"
		}
		if c.Kind != load.Millrace || !slices.ContainsFunc(c.Nodes, func(n load.Node) bool { return n.Version != c.Version }) {
			return c.Name()
		}
		var each []string
		for _, n := range c.Nodes {
			each = append(each, fmt.Sprintf("%s on broker %d", cmp.Or(n.Version, "unknown"), n.ID))
		}
		return c.Kind + " " + strings.Join(each, ", ")
	})
}

func conditions(results []suite.Result) []Row {
	return slices.Concat([]Row{
		Versions(results),
		row(results, "Cluster", func(r suite.Result) string {
			return display.Plural(r.Cluster.Brokers, "broker") + " at " + r.Cluster.Address
		}),
		row(results, "I/O engine", func(r suite.Result) string { return cmp.Or(strings.Join(engines(r), ", "), "-") }),
		row(results, "Durability", func(r suite.Result) string { return r.Cluster.Durability() }),
		row(results, "Topic configs", topicConfigs),
	}, loadRows(results), []Row{
		verified(results),
		row(results, "Client", func(r suite.Result) string { return r.Client.Version }),
		row(results, "Time", func(r suite.Result) string { return r.Time.UTC().Format("2006-01-02 15:04:05 UTC") }),
	})
}

// engines returns the different I/O engines, each with the reason for its choice.
func engines(r suite.Result) []string {
	found := map[string]bool{}
	for _, n := range r.Cluster.Nodes {
		found[n.Engine] = true
	}
	for _, b := range r.Test(suite.Produce).Evidence.Brokers { // results of version 1.1 have no Nodes
		found[b.Engine] = true
	}
	delete(found, "")
	return slices.Sorted(maps.Keys(found))
}

func topicConfigs(r suite.Result) string {
	configs := map[string]string{}
	if n, ok := r.Cluster.TopicConfig["min.insync.replicas"]; ok {
		configs["min.insync.replicas"] = n
	}
	maps.Copy(configs, r.Plan.TopicConfig)
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		texts = append(texts, name+"="+configs[name])
	}
	if texts == nil {
		return "the cluster's defaults"
	}
	return strings.Join(texts, ", ")
}
