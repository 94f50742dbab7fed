package main

import (
	"encoding/xml"
	"strings"
	"testing"

	"millrace/bench/load/result"
)

func TestThePlotShowsTheMediansVerdictsAndConditionsOfSavedFiles(t *testing.T) {
	var paths []string
	for _, scenario := range plotted {
		if partial, err := readRows(strings.Join(paths, ",")); err == nil {
			if _, err := plotOf(partial); err == nil {
				t.Errorf("a plot is drawn without the scenario %s", scenario)
			}
		}
		saved, err := newRows(t.TempDir(), "plot")
		if err != nil {
			t.Fatal(err)
		}
		defer saved.file.Close()
		paths = append(paths, saved.file.Name())
		for round, mb := range []float64{111, 999, 456} {
			for _, phase := range []string{"e2e", "produce", firstPass, secondPass} {
				for peer, mb := range map[string]float64{rival: mb, ours: mb / 2} {
					x := result.Phase{Phase: phase, Partitions: 7, MBPerS: mb, BrokerCPUGB: 1, E2EMs: map[string]float64{"p50": 1, "p99": mb / 100}}
					err := saved.add(row{Scenario: scenario, Peer: peer, Round: round, Rising: true, Machine: "CPU <x> & disk", Broker: peer + " 9.9", Phase: x})
					if err != nil {
						t.Fatal(err)
					}
				}
			}
		}
	}
	all, err := readRows(strings.Join(paths, ","))
	if err != nil {
		t.Fatal(err)
	}
	figure, err := plotOf(all)
	if err != nil {
		t.Fatal(err)
	}
	var drawn struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(figure.Draw(), &drawn); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(drawn.Texts, " ")
	for _, want := range []string{
		"Produce, MB/s 2.0× worse with 1 replica 228 456 2.0× worse with 3 replicas", "p99, ms 2.0× better with 1 replica 2.28 4.56", "about equal",
		"kafka 9.9", "7 partitions", "of 3 alternating rounds", "CPU <x> & disk", "still getting faster",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the plot lacks %q: %s", want, text)
		}
	}
}
