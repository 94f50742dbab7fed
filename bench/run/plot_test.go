package main

import (
	"encoding/xml"
	"strings"
	"testing"

	"millrace/bench/load/result"
)

func TestThePlotShowsTheMediansAndConditionsOfASavedFile(t *testing.T) {
	saved, err := newRows(t.TempDir(), "plot")
	if err != nil {
		t.Fatal(err)
	}
	defer saved.file.Close()
	if _, err := plotOf(saved); err == nil {
		t.Error("a plot is drawn without rows")
	}
	for round, mb := range []float64{111, 999, 456} {
		for _, phase := range []string{"e2e", "produce", "consume"} {
			x := result.Phase{Phase: phase, Partitions: 7, MBPerS: mb, E2EMs: map[string]float64{"p99": mb / 100}}
			if err := saved.add(row{Scenario: "plot", Peer: rival, Round: round, Machine: "CPU <x> & disk", Broker: "Kafka 9.9", Phase: x}); err != nil {
				t.Fatal(err)
			}
		}
	}
	all, err := readRows(saved.file.Name())
	if err != nil {
		t.Fatal(err)
	}
	figure, err := plotOf(&rows{all: all})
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
	for _, want := range []string{" 456 ", " 4.56 ", "Kafka 9.9", "7 partitions", "CPU <x> & disk"} {
		if !strings.Contains(text, want) {
			t.Errorf("the plot lacks %q: %s", want, text)
		}
	}
}

func TestAPageMayTakeTwiceTheMetadataRequestPlus100Ms(t *testing.T) {
	s := new(consoleSuite)
	var r rows
	for i, seconds := range []float64{0.050, 0.199, 0.201} {
		r.all = append(r.all, row{Scenario: "pages", Peer: ours, Phase: result.Phase{Phase: pageRequests[i], Seconds: seconds}})
	}
	if v := judge(s, &r); len(v) != 2 || !v[0].met || v[1].met {
		t.Errorf("verdicts are %+v", v)
	}
}
