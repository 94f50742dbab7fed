package report

import (
	"fmt"
	"slices"
	"strings"

	"millrace/bench/load"
	"millrace/tools/millrace/bench/limit"
	"millrace/tools/millrace/bench/suite"
)

// largeBatchBytes is the size from which the work for each batch hardly matters.
const largeBatchBytes = 100_000

// Setup returns one finding with the conditions that kept the clusters from showing their best, or nothing. A line names its
// results, unless it applies to all.
func Setup(results []suite.Result) []Finding {
	var lines []string
	labels := map[string][]string{}
	for i, label := range Labels(results) {
		for _, line := range SetupOf(results[i]) {
			if labels[line] == nil {
				lines = append(lines, line)
			}
			labels[line] = append(labels[line], label)
		}
	}
	for i, line := range lines {
		if len(labels[line]) < len(results) {
			lines[i] = strings.Join(labels[line], ", ") + ": " + line
		}
	}
	if lines == nil {
		return nil
	}
	return []Finding{{Title: "What in the set-up lowers or distorts the result", Lines: lines}}
}

// SetupOf returns the lines of Setup for one result.
func SetupOf(r suite.Result) []string { return append(clusterSetup(r), loadSetup(r)...) }

func clusterSetup(r suite.Result) (lines []string) {
	c, hosts := r.Cluster, map[string]bool{}
	for _, n := range c.Nodes {
		hosts[n.Host] = true
	}
	if c.Local || slices.ContainsFunc(c.Nodes, func(n load.Node) bool { return n.Local }) {
		lines = append(lines, "The client shared a machine and its CPUs with a broker. Run it on a machine of its own.")
	}
	if r.Plan.Replicas > 1 && (c.Local || len(hosts) == 1) {
		lines = append(lines, fmt.Sprintf("The brokers seem to share one machine, which then wrote each record %d times.", r.Plan.Replicas))
	}
	if r.Plan.Partitions < c.Brokers {
		lines = append(lines, "Some brokers led no partition. Raise --partitions.")
	}
	for _, engine := range engines(r) {
		if strings.Contains(engine, "pwritev2") {
			lines = append(lines, fmt.Sprintf("A broker wrote with %s. io_uring is usually faster; see the config log.engine.", engine))
		}
	}
	if strings.HasSuffix(c.Security, "SSL") {
		lines = append(lines, "TLS costs CPU time in the brokers and in the client.")
	}
	return lines
}

func loadSetup(r suite.Result) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	p, produced := r.Plan, r.Test(suite.Produce)
	if produced.Name != "" && p.ProduceRate > 0 {
		add("--produce-rate capped the produce test at %s.", rateText(p.ProduceRate))
	}
	if produced.Name != "" && !p.Raw {
		add("franz-go made the load, and handles each record. The default client needs much less CPU time.")
	}
	if bytes := p.BatchRecords * p.RecordBytes; produced.Name != "" && p.BatchRecords > 0 && bytes < largeBatchBytes {
		add("Batches of %s cost the brokers more for each byte than large ones. To find the peak, raise --batch-records.", Size(bytes))
	}
	var short []string
	for _, t := range r.Tests {
		if t.Seconds < limit.LeastSeconds {
			short = append(short, t.Name)
		}
		if t.Retries > 0 {
			add("Clients had to connect again in the %s test. A broker restarted, a leader changed, or a login expired.", t.Name)
		}
		if t.Name == suite.Consume && t.Records < produced.Records && t.Seconds < limit.KeptRate*p.Duration.Seconds() {
			add("The consume test found fewer records than were produced. Check the topic's retention and compaction.")
		}
	}
	if slices.ContainsFunc(r.Search, func(t suite.Trial) bool { return t.Seconds < limit.LeastSeconds }) {
		short = append(short, "steps of the search")
	}
	if short != nil {
		add("Tests of less than %d s are too short to trust: %s. Raise --duration and --max-bytes.",
			limit.LeastSeconds, strings.Join(short, ", "))
	}
	if produced.Seconds >= limit.LeastSeconds && produced.Seconds < limit.KeptRate*p.Duration.Seconds() {
		add("--max-bytes ended the produce test after %.0f of %.0f s.", produced.Seconds, p.Duration.Seconds())
	}
	if r.Unsteady {
		add("The warm-up reached --duration or its part of --max-bytes before the rate was steady.")
	}
	return lines
}
