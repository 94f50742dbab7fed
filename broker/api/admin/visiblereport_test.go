package admin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/metrics/condition"
)

func TestAStuckGroupIsToldOnlyToThoseWhoMayDescribeIt(t *testing.T) {
	report := func(condition.Scope) condition.Report {
		return condition.Report{Conditions: condition.List{{Kind: condition.GroupStuck, Subject: "g", Topic: "t"}}}
	}
	for denied, want := range map[string]int{"": 1, "g": 0, "t": 0} {
		got := VisibleReport(report, condition.Node, func(_ kmsg.ACLResourceType, name string) bool { return name != denied })
		if len(got.Conditions) != want {
			t.Errorf("without a right on %q: %+v", denied, got)
		}
	}
}
