package grouplag

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestOnlyTheLargestKnownLagsAreExported(t *testing.T) {
	groups := []Group{
		{Name: "b", Topics: []Topic{{Name: "t", Lag: 5}, {Name: "u", Lag: Unknown}}},
		{Name: "a", Topics: []Topic{{Name: "t", Lag: 5}, {Name: "u", Lag: 9}}},
	}
	if got := largestRecordLags(groups, 2); !slices.Equal(got, []lagSeries{{"a", &groups[1].Topics[1]}, {"a", &groups[1].Topics[0]}}) {
		t.Errorf("series %v", got)
	}
	if got := largestRecordLags(groups, 4); len(got) != 3 {
		t.Errorf("series %v", got)
	}
}

func TestOneGroupDoesNotBloatTheLagMetrics(t *testing.T) {
	long := strings.Repeat("x", 30_000)
	var groups []Group
	for i, name := range []string{long + "a", long + "b", "\xff", "plain"} {
		groups = append(groups, Group{Name: name, Topics: []Topic{{Name: "t"}}, Partitions: 100 - i})
	}
	labels := map[string]bool{}
	for _, s := range largestRecordLags(groups, 10) {
		labels[s.group] = true
		if len(s.group) > 300 || !utf8.ValidString(s.group) {
			t.Errorf("label %.300q", s.group)
		}
	}
	if kept := smallestGroups(groups, 200); len(labels) != len(groups) || len(kept) != 2 || kept[0].Name != "plain" {
		t.Errorf("%d labels, and %d groups by partition", len(labels), len(kept))
	}
}
