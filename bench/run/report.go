package main

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"millrace/bench/run/svg"
)

const reportFile, headlineFile = "report.md", "headline.svg"

// report returns the text and the plots by file name.
func (r *rows) report() map[string][]byte {
	files, lines, w := map[string][]byte{}, r.lines(), new(bytes.Buffer)
	conditions := []string{
		fmt.Sprintf("Measured on %s, with the clients on the same machine: %s.",
			r.all[0].Time.UTC().Format(time.DateOnly), r.all[0].Machine),
		"Figures are medians of the rounds, and the lines in plots are their ranges. " +
			"Millrace flushes before it acknowledges. Kafka does so only as kafka-flushed.",
	}
	warnings := r.warnings()
	fmt.Fprintf(w, "# Benchmark report\n\n%s\n", strings.Join(slices.Concat(conditions, warnings), "\n\n"))
	if headline := slices.DeleteFunc(slices.Clone(lines), func(l line) bool { return !l.inHeadline }); len(headline) > 0 {
		files[headlineFile] = plot(headline, oursPwritev2, slices.Concat([]string{"One node, acks=all."}, conditions, warnings))
	}
	for len(lines) > 0 {
		n, section := 1, lines[0].section
		for n < len(lines) && lines[n].section == section {
			n++
		}
		image := strings.ToLower(strings.ReplaceAll(section, " ", "-")) + ".svg"
		files[image] = plot(lines[:n], "", nil)
		fmt.Fprintf(w, "\n## %s\n\n![%[1]s](%s)\n\n", section, image)
		printFigures(w, lines[:n])
		if text := caveats[section]; text != "" {
			fmt.Fprintf(w, "\n%s\n", text)
		}
		lines = lines[n:]
	}
	fmt.Fprint(w, "\n## Brokers\n\n")
	brokers := [][]string{{"name", "version", "settings"}}
	for _, peer := range namesOf(known) {
		if i := slices.IndexFunc(r.all, func(x row) bool { return x.Peer == peer }); i >= 0 {
			brokers = append(brokers, []string{peer, r.all[i].Broker, r.all[i].Settings})
		}
	}
	printTable(w, brokers)
	files[reportFile] = w.Bytes()
	return files
}

func printFigures(w io.Writer, lines []line) {
	peers := slices.DeleteFunc(namesOf(known), func(peer string) bool {
		return !slices.ContainsFunc(lines, func(l line) bool { return slices.Contains(l.peers, peer) })
	})
	table := [][]string{append([]string{"figure"}, peers...)}
	for _, l := range lines {
		cells := []string{l.title()}
		for _, peer := range peers {
			cells = append(cells, l.text(peer))
		}
		table = append(table, cells)
	}
	printTable(w, table)
}

// printTable writes Markdown that is also aligned in a terminal. The first line is the heading.
func printTable(w io.Writer, table [][]string) {
	t := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	for _, cells := range slices.Insert(table, 1, slices.Repeat([]string{"---"}, len(table[0]))) {
		fmt.Fprintf(t, "| %s |\n", strings.Join(cells, "\t| "))
	}
	t.Flush()
}

// plot draws a panel for each line, with a bar for each contender but omit.
func plot(lines []line, omit string, notes []string) []byte {
	f := svg.Figure{Notes: notes}
	for _, l := range lines {
		panel := svg.Panel{Title: l.load, Subtitle: l.name + ", lower is better"}
		if l.higherIsBetter {
			panel.Subtitle = l.name + ", higher is better"
		}
		for _, peer := range l.peers {
			if peer != omit {
				s := l.values[peer]
				bar := svg.Bar{Value: s.median, Low: s.low, High: s.high, Name: peer, Text: l.text(peer), Highlighted: peer == ours}
				panel.Bars = append(panel.Bars, bar)
			}
		}
		f.Panels = append(f.Panels, panel)
	}
	return f.Draw()
}

const (
	// quiet is the share of the machine's CPU time that other processes, or the hypervisor, may take in an undisturbed phase.
	quiet = 0.15
	// keptUp is the share of the offered rate below which a latency measures a growing backlog.
	keptUp = 0.98
)

// warnings returns the reasons not to trust a figure.
func (r *rows) warnings() (out []string) {
	warn := func(what string, applies func(row) bool) {
		var where []string
		phases := 0
		for _, x := range r.all {
			if applies(x) {
				where, phases = append(where, x.Peer+" in "+x.Scenario), phases+1
			}
		}
		if phases > 0 {
			slices.Sort(where)
			list := strings.Join(slices.Compact(where), ", ")
			out = append(out, fmt.Sprintf("Warning: in %d of %d phases %s (%s).", phases, len(r.all), what, list))
		}
	}
	if slices.ContainsFunc(r.all, func(x row) bool { return x.Quick }) {
		out = append(out, "Warning: this is a smoke test, and its figures are meaningless.")
	}
	tolerated := func(x row) float64 { return quiet * x.Seconds * float64(x.CPUs) }
	warn("the warm-up had not reached a steady state", func(x row) bool { return x.Rising && !x.Quick })
	warn("other processes or the kernel were busy", func(x row) bool { return !x.Together && x.OtherCPUS > tolerated(x) })
	warn("the hypervisor withheld CPU time", func(x row) bool { return x.StolenCPUS > tolerated(x) })
	warn("the offered rate was not reached", func(x row) bool { return x.E2EMs != nil && x.RecordsPerS < keptUp*x.Rate })
	warn("the time limit ended the load", func(x row) bool { return x.CutShort && !x.Together })
	warn("batches were refused and retried", func(x row) bool { return x.Retries > 0 })
	warn("the client had errors", func(x row) bool { return x.Errors > 0 })
	for _, x := range r.all {
		if x.Failure != "" {
			out = append(out, "Warning: "+x.Failure)
		}
	}
	return out
}
