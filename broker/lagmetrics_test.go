package broker

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"millrace/broker/group/grouplag"
)

func TestOnlyTheLargestKnownLagsAreExported(t *testing.T) {
	groups := []grouplag.Group{
		{Name: "b", Topics: []grouplag.Topic{{Name: "t", Lag: 5}, {Name: "u", Lag: grouplag.Unknown}}},
		{Name: "a", Topics: []grouplag.Topic{{Name: "t", Lag: 5}, {Name: "u", Lag: 9}}},
	}
	if got := largestLags(groups, 2); !slices.Equal(got, []lagSeries{{"a", "u", 9}, {"a", "t", 5}}) {
		t.Errorf("series %v", got)
	}
	if got := largestLags(groups, 4); len(got) != 3 {
		t.Errorf("series %v", got)
	}
}

func TestOneGroupDoesNotBloatTheLagMetrics(t *testing.T) {
	long := strings.Repeat("x", 30_000)
	var groups []grouplag.Group
	for i, name := range []string{long + "a", long + "b", "\xff", "plain"} {
		groups = append(groups, grouplag.Group{Name: name, Topics: []grouplag.Topic{{Name: "t"}}, Partitions: 100 - i})
	}
	labels := map[string]bool{}
	for _, s := range largestLags(groups, 10) {
		labels[s.group] = true
		if len(s.group) > 300 || !utf8.ValidString(s.group) {
			t.Errorf("label %.300q", s.group)
		}
	}
	if kept := smallestGroups(groups, 200); len(labels) != len(groups) || len(kept) != 2 || kept[0].Name != "plain" {
		t.Errorf("%d labels, and %d groups by partition", len(labels), len(kept))
	}
}
