//go:build long

package main

import (
	"bytes"
	"os"
	"regexp"
	"testing"
)

func publishedRun(t *testing.T) *rows {
	published, err := readRows("../published/rows.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	return published
}

func TestThePublishedReportIsMadeFromThePublishedRows(t *testing.T) {
	for name, want := range publishedRun(t).report() {
		if got, err := os.ReadFile("../published/" + name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is out of date (%v); run make bench with --from on the published rows", name, err)
		}
	}
}

func TestEveryFigureInTheReadmeIsAPublishedMedian(t *testing.T) {
	medians := map[string]bool{}
	for _, l := range publishedRun(t).lines() {
		for _, peer := range l.peers {
			medians[l.text(peer)] = true
		}
	}
	readme, err := os.ReadFile("../../README.md")
	figures := regexp.MustCompile(`\d[\d.,]* (MB/s|s/GB|ms|records/s)\b`).FindAll(readme, -1)
	if err != nil || figures == nil {
		t.Fatalf("the README has no figures: %v", err)
	}
	for _, figure := range figures {
		if !medians[string(figure)] {
			t.Errorf("the README has the figure %s, which is not in the report", figure)
		}
	}
}
