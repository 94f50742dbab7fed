package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// GroupsReading returns the groups with a member that reads a topic, which need not exist, or any topic if the name is empty.
// With an error, it returns those that it has found. It cannot find groups that the client may not list.
func GroupsReading(ctx context.Context, client *kgo.Client, topic string) (names []string, _ error) {
	listed, incomplete := kadm.NewClient(client).ListGroups(ctx)
	maps.DeleteFunc(listed, func(_ string, g kadm.ListedGroup) bool { return g.State == "Empty" })
	if len(listed) == 0 {
		return nil, incomplete
	}
	reads := func(m GroupMember) bool {
		return topic == "" || slices.Contains(m.topics, topic) || len(m.Assigned[topic]) > 0
	}
	groups, err := readGroups(ctx, client, listed.Groups(), false)
	for name, g := range groups {
		err = cmp.Or(err, g.Err)
		if slices.ContainsFunc(g.Members, reads) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, cmp.Or(incomplete, err)
}
