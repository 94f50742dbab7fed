package main

import (
	"runtime"
	"strings"
	"testing"

	"millrace/bench/load/result"
)

func TestDisturbedPhasesCauseAWarning(t *testing.T) {
	const seconds = 10
	machine := float64(seconds * runtime.NumCPU())
	for name, tc := range map[string]struct {
		others, stolen float64 // shares of the machine
		together       bool
		want           string
	}{
		"quiet":                              {others: 0.1, stolen: 0.1},
		"other processes":                    {others: 0.2, want: "1 of 1 phases other processes"},
		"a second client on purpose":         {others: 0.2, together: true},
		"the hypervisor":                     {stolen: 0.2, want: "1 of 1 phases the hypervisor"},
		"the hypervisor and a second client": {stolen: 0.2, together: true, want: "1 of 1 phases the hypervisor"},
	} {
		phase := result.Phase{Seconds: seconds, OtherCPUS: tc.others * machine, StolenCPUS: tc.stolen * machine}
		r := &rows{all: []row{{Together: tc.together, Phase: phase}}}
		var out strings.Builder
		r.printDisturbed(&out)
		if got := out.String(); !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
