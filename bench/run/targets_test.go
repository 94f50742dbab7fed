package main

import (
	"bytes"
	"strings"
	"testing"

	"millrace/bench/load/result"
)

// rowsOf makes one row for each figure of MB/s.
func rowsOf(scenario, phase, setting, peer string, mb ...float64) []row {
	var out []row
	for i, v := range mb {
		out = append(out, row{Scenario: scenario, Setting: setting, Peer: peer, Round: i + 1, Phase: result.Phase{Phase: phase, Partitions: 1, MBPerS: v}})
	}
	return out
}

// missedTargets are the verdicts that are missed, as text.
func missedTargets(t *testing.T, verdicts []verdict) string {
	t.Helper()
	var out bytes.Buffer
	printVerdicts(&out, verdicts)
	var missed []string
	for line := range strings.Lines(out.String()) {
		if strings.Contains(line, "MISSED") {
			missed = append(missed, line)
		}
	}
	return strings.Join(missed, "")
}

func TestTopicsAreComparedWithOneTopicByMedians(t *testing.T) {
	for name, tc := range map[string]struct {
		many   []float64
		kafka  float64
		missed string
	}{
		"on the bound":          {[]float64{95, 94, 96}, 95, ""},
		"more lost than may be": {[]float64{94, 94, 100}, 10, "0.95 x millrace's of 1 topic"},
		"behind Kafka":          {[]float64{100}, 101, "1.00 x kafka's"},
	} {
		r := &rows{}
		r.all = append(r.all, rowsOf("topics", "warm", "1 topic", ours, 99, 100, 101)...)
		r.all = append(r.all, rowsOf("topics", "warm", "1,024 topics", ours, tc.many...)...)
		r.all = append(r.all, rowsOf("topics", "warm", "1,024 topics", rival, tc.kafka)...)
		verdicts := judge(new(topicsSuite), r)
		if len(verdicts) != 2 {
			t.Errorf("%s: verdicts are %+v", name, verdicts)
		}
		got := missedTargets(t, verdicts)
		if (got == "") != (tc.missed == "") || !strings.Contains(got, tc.missed) {
			t.Errorf("%s: missed %q, want %q", name, got, tc.missed)
		}
	}
}

func TestProduceLatencyDuringADisturbanceIsComparedWithTheBaseline(t *testing.T) {
	for during, missed := range map[float64]bool{1.9: false, 2.1: true} {
		r := &rows{all: []row{
			{Scenario: "disturbance", Peer: ours, Phase: result.Phase{Phase: "produce before", Partitions: 1, LatencyMs: map[string]float64{"p99": 1}}},
			{Scenario: "disturbance", Peer: ours, Together: true, Phase: result.Phase{Phase: "produce during", Partitions: 1, LatencyMs: map[string]float64{"p99": during}}},
		}}
		if got := missedTargets(t, judge(new(workloadsSuite), r)); (got != "") != missed {
			t.Errorf("p99 %v times as before: missed %q", during, got)
		}
	}
}

func TestMedianLatencyIsComparedWithABareWrite(t *testing.T) {
	ms := func(peer string, p50 float64) row {
		x := result.Phase{Phase: "e2e", Partitions: 1, E2EMs: map[string]float64{"p50": p50}}
		return row{Scenario: singleLatency, Peer: peer, Phase: x}
	}
	for p50, met := range map[float64]bool{0.18: true, 0.2: false} {
		v := judge(new(workloadsSuite), &rows{all: []row{ms(bareWrite, 0.04), ms(ours, p50)}})
		if len(v) != 1 || v[0].met != met || v[0].target != "at most 1.00 of bare-write (0.04) plus 0.15" {
			t.Errorf("p50 of %v ms: verdicts are %+v", p50, v)
		}
	}
}

func TestLenientSuitesAllowErrorsOfOtherBrokers(t *testing.T) {
	r, err := newRows(t.TempDir(), "topics")
	if err != nil {
		t.Fatal(err)
	}
	defer r.file.Close()
	r.lenient = true
	failed := result.Phase{Phase: "warm", Errors: 3, FirstError: "broken"}
	if err := r.add(row{Peer: rival, Phase: failed}); err != nil {
		t.Error(err)
	}
	if err := r.add(row{Peer: ours, Phase: failed}); err == nil {
		t.Error("errors of Millrace do not end the run")
	}
	var out bytes.Buffer
	r.printNotes(&out)
	if !strings.Contains(out.String(), "3 errors, the first: broken") {
		t.Errorf("notes are %q", out.String())
	}
}

func TestCommas(t *testing.T) {
	for n, want := range map[int]string{1: "1", 999: "999", 1000: "1,000", 10240: "10,240", 1234567: "1,234,567"} {
		if got := withCommas(n); got != want {
			t.Errorf("%d is %q, want %q", n, got, want)
		}
	}
}
