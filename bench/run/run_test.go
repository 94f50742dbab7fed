package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/bench/load/result"
)

func TestSpread(t *testing.T) {
	for _, tc := range []struct {
		values []float64
		want   spread
		text   string
	}{
		{nil, spread{}, "0.0"},
		{[]float64{3}, spread{3, 3, 3}, "3.0"},
		{[]float64{3, 1, 2}, spread{2, 1, 3}, "2.0 (1.0-3.0)"},
		{[]float64{4, 1, 2, 3}, spread{2.5, 1, 4}, "2.5 (1.0-4.0)"},
	} {
		if got := spreadOf(tc.values); got != tc.want || got.format(1) != tc.text {
			t.Errorf("%v: %+v, %q", tc.values, got, got.format(1))
		}
	}
}

// measured makes rows of a read in which the other broker has figures of 100 and 10, and Millrace's are as given.
func measured(other string, own result.Phase) *rows {
	r := &rows{}
	for peer, x := range map[string]result.Phase{other: {MBPerS: 100, BrokerCPUGB: 10}, ours: own} {
		x.Phase, x.Partitions = firstPass, bulkPartitions
		r.all = append(r.all, row{Scenario: singleBulk, Peer: peer, Round: 1, Phase: x})
	}
	return r
}

func TestVerdicts(t *testing.T) {
	for name, tc := range map[string]struct {
		rows           *rows
		judged, missed int
	}{
		"on the bound":       {measured(rival, result.Phase{MBPerS: 100, BrokerCPUGB: 10}), 2, 0},
		"too slow":           {measured(rival, result.Phase{MBPerS: 99, BrokerCPUGB: 10}), 2, 1},
		"slow and costly":    {measured(rival, result.Phase{MBPerS: 99, BrokerCPUGB: 10.1}), 2, 2},
		"with errors":        {measured(rival, result.Phase{MBPerS: 100, Errors: 1}), 0, 0},
		"nothing to compare": {measured(rabbit, result.Phase{}), 0, 0},
	} {
		var out bytes.Buffer
		verdicts := judge(new(workloadsSuite), tc.rows)
		if got := printVerdicts(&out, verdicts); got != tc.missed || len(verdicts) != tc.judged {
			t.Errorf("%s: %d of %d missed, want %d of %d:\n%s", name, got, len(verdicts), tc.missed, tc.judged, &out)
		}
	}
}

func TestTablesShowTheRatioToEveryOtherBroker(t *testing.T) {
	for other, args := range map[string][]string{rival: nil, rivalFlushed: nil, oursBefore: {"--before", os.Args[0]}} {
		o, err := parseOptions(args)
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		o.print(&out, measured(other, result.Phase{MBPerS: 250}))
		text := strings.Join(strings.Fields(out.String()), " ")
		if !strings.Contains(text, "millrace "+other+" ratio") || !strings.Contains(text, "MB/s 250 100 2.50") {
			t.Errorf("the ratio to %s is missing in\n%s", other, &out)
		}
	}
}

func TestRowsWithErrorsEndTheRunAndAreKept(t *testing.T) {
	r, err := newRows(t.TempDir(), "workloads")
	if err != nil {
		t.Fatal(err)
	}
	defer r.file.Close()
	if err := r.add(row{Peer: "millrace", Phase: result.Phase{Phase: "produce", Errors: 1, FirstError: "broken"}}); err == nil || !strings.Contains(err.Error(), "broken") {
		t.Errorf("error is %v", err)
	}
	if b, _ := os.ReadFile(r.file.Name()); !bytes.Contains(b, []byte(`"first_error":"broken"`)) {
		t.Errorf("raw rows are %s", b)
	}
}

func TestOptions(t *testing.T) {
	o, err := parseOptions([]string{"--rates", "4", "--set", "kafka:a=b", "--scenarios", "rates"})
	if err != nil {
		t.Fatal(err)
	}
	s := o.suite.(*workloadsSuite)
	if len(s.rates) != 1 || s.rates[0] != 4 || !slices.Equal(o.sets["kafka"], []string{"a=b"}) || len(o.scenarios) != 1 {
		t.Errorf("options are %+v of %+v", s, o)
	}
	if n := recordsOf(2, 1024); n != 1953125 {
		t.Errorf("2 GB are %d records", n)
	}
	for _, args := range [][]string{
		{"--scenarios", "all"}, {"--rates", "0"}, {"--set", "kafka"}, {"--set", "nobody:a=b"}, {"--peers", "kafka,nobody"},
		{"everything"}, {"topics", "--counts", "1,x"}, {"queues", "rest"}, {"workloads", "--rounds", "0"},
	} {
		if _, err := parseOptions(args); err == nil {
			t.Errorf("%v is accepted", args)
		}
	}
}

func TestEverySuiteHasOneShortRoundWhenQuick(t *testing.T) {
	for _, name := range suiteNames() {
		o, err := parseOptions([]string{name, "--quick", "--peers", "millrace"})
		if err != nil || o.rounds != 1 || o.name != name || len(o.peers) != 1 {
			t.Errorf("%s: %+v, %v", name, o, err)
		}
	}
}

func TestOptionalContendersDoNotTakePartByDefault(t *testing.T) {
	o, err := parseOptions([]string{"workloads"})
	if err != nil {
		t.Fatal(err)
	}
	names := namesOf(o.peers, false)
	if slices.Contains(names, rivalFlushed) || !slices.Contains(names, rival) {
		t.Errorf("those who take part are %v", names)
	}
	if o, err = parseOptions([]string{"--peers", "kafka-flushed,millrace"}); err != nil || len(o.peers) != 2 || o.peers[0].program != "kafka" {
		t.Errorf("those who take part are %+v, %v", o.peers, err)
	}
}

func TestLinesThatAreNotJSONAreIgnored(t *testing.T) {
	phases, err := parsePhases([]byte("a warning\n{\"phase\":\"produce\",\"mb_per_s\":1.5}\n\n{\"phase\":\"consume\"}\n"))
	if err != nil || len(phases) != 2 || phases[0].MBPerS != 1.5 || phases[1].Phase != "consume" {
		t.Errorf("%+v, %v", phases, err)
	}
	if _, err := parsePhases([]byte("{broken\n")); err == nil {
		t.Error("a broken line is accepted")
	}
}

func TestAWorkloadIsConvertedToLoadgenArguments(t *testing.T) {
	w := work{mode: "produce", topics: 64, size: 1024, records: 1000, producers: 4, raw: true, maxTime: time.Minute, cut: true}
	got := strings.Join(w.loadArgs("t"), " ")
	for _, want := range []string{"--mode produce", "--topic t", "--topics 64", "--raw", "--max-time 1m0s", "--cut", "--records 1000"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in %q", want, got)
		}
	}
	for topics, batch := range map[int]string{1: "batch=976", 64: "batch=16", 1000: "batch=16"} {
		w.topics = topics
		if got := strings.Join(w.rocketArgs("t"), " "); !strings.Contains(got, batch+" ") {
			t.Errorf("%d topics: %q is missing in %q", topics, batch, got)
		}
	}
}

func TestEvictedFilesKeepTheirBytes(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "t-0", "0.log")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte("x"), 100_000)
	if err := os.WriteFile(path, want, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := evict(dir); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}
