package deps

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// `make test SUITE=monitoring` runs the unit tests of the alerts.
func TestEveryAlertHasARunbookAndATestThatFiresIt(t *testing.T) {
	sections := anchors(readDocument(t, "OPERATIONS.md"))
	tests := readDocument(t, "tools/release/monitoring/alerts_test.yml")
	alerts := strings.Split(readDocument(t, "tools/release/monitoring/alerts.yml"), "- alert: ")[1:]
	if len(alerts) == 0 {
		t.Fatal("no alerts")
	}
	runbook := regexp.MustCompile(`runbook_url: OPERATIONS\.md#(\S+)`)
	for _, alert := range alerts {
		name, _, _ := strings.Cut(alert, "\n")
		if m := runbook.FindStringSubmatch(alert); m == nil || !slices.Contains(sections, m[1]) {
			t.Errorf("the runbook_url of %s names no section of OPERATIONS.md", name)
		}
		if !regexp.MustCompile(`alertname: ` + name + `\s+eval_time: \w+\s+exp_alerts:\s+- exp_labels:`).MatchString(tests) {
			t.Errorf("no test in alerts_test.yml fires %s", name)
		}
	}
}
