package release

import (
	"os"
	"strings"
	"testing"
)

func TestTheChartHasTheVersion(t *testing.T) {
	chart, err := os.ReadFile("helm/millrace/Chart.yaml")
	if want := "\nversion: " + file + "appVersion: " + file; err != nil || !strings.Contains(string(chart), want) {
		t.Errorf("Chart.yaml lacks %q (%v)", want, err)
	}
}

func TestTheAnsibleCollectionHasTheVersion(t *testing.T) {
	galaxy, err := os.ReadFile("ansible/galaxy.yml")
	if want := "\nversion: " + file; err != nil || !strings.Contains(string(galaxy), want) {
		t.Errorf("galaxy.yml lacks %q (%v)", want, err)
	}
}
