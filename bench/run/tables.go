package main

import (
	"fmt"
	"io"
	"runtime"
	"slices"
)

// Tables show medians, with the minimum and maximum in parentheses.

// quiet is the share of the machine's CPU time that other processes, or the hypervisor, may take before a phase counts
// as disturbed.
const quiet = 0.15

// disturbed counts the phases in which other processes, and the hypervisor, took too much of the machine.
func (r *rows) disturbed() (shared, stolen int) {
	for _, x := range r.all {
		most := quiet * x.Seconds * float64(runtime.NumCPU())
		if !x.Together && x.OtherCPUS > most {
			shared++
		}
		if x.StolenCPUS > most {
			stolen++
		}
	}
	return shared, stolen
}

// printDisturbed warns about phases that were not measured on a quiet machine.
func (r *rows) printDisturbed(w io.Writer) {
	shared, stolen := r.disturbed()
	warn := func(phases int, who string) {
		if phases > 0 {
			fmt.Fprintf(w, "WARNING: in %d of %d phases %s more than %.0f %% of the machine; these figures are unreliable\n\n", phases, len(r.all), who, 100*quiet)
		}
	}
	warn(shared, "other processes used")
	warn(stolen, "the hypervisor took")
}

// printNotes lists the phases that had errors or retries, or ran out of time.
func (r *rows) printNotes(w io.Writer) {
	any := false
	for _, x := range r.all {
		var what string
		switch {
		case x.Errors > 0:
			what = fmt.Sprintf("%d errors, the first: %s", x.Errors, x.FirstError)
		case x.CutShort && !x.Together:
			what = fmt.Sprintf("stopped after %.0f s with %.2f GB, %d batches refused and retried", x.Seconds, x.GB(), x.Retries)
		case x.Retries > 0:
			what = fmt.Sprintf("%d batches refused and retried", x.Retries)
		default:
			continue
		}
		any = true
		fmt.Fprintf(w, "%s, %s, %s, round %d, %s: %s\n", x.Scenario, caseText(x.Partitions, x.Setting), x.Phase.Phase, x.Round, x.Peer, what)
	}
	for _, text := range r.notes {
		any = true
		fmt.Fprintln(w, text)
	}
	if any {
		fmt.Fprintln(w)
	}
}

// millis formats a latency, or a dash if there is none.
func millis(s spread) string {
	if s.median == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f", s.median)
}

// share formats a median relative to that of another cell, or a dash if that cell has no rows.
func (r *rows) share(c, of cell, figure func(row) float64) string {
	own, _ := r.spread(c, figure)
	its, ok := r.spread(of, figure)
	if !ok || its.median == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", own.median/its.median)
}

// inScenarios picks rows for a table.
func inScenarios(names ...string) func(row) bool {
	return func(x row) bool { return slices.Contains(names, x.Scenario) }
}

// withCommas formats 10000 as 10,000.
func withCommas(n int) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
