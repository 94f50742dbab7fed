package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxActiveShareGroups bounds the groups that ActiveShareGroups examines.
const maxActiveShareGroups = 200

// ActiveShareGroups returns the sorted names of share groups with a member that subscribes to a topic. It is meant for hints: it
// leaves out the groups that it cannot read, and examines only some if very many have members.
func ActiveShareGroups(ctx context.Context, client *kgo.Client, topic string) (reading []string) {
	var names []string
	for _, shard := range client.RequestSharded(ctx, &kmsg.ListGroupsRequest{StatesFilter: []string{"Stable"}, TypesFilter: []string{"share"}}) {
		if shard.Err != nil {
			continue
		}
		for _, g := range shard.Resp.(*kmsg.ListGroupsResponse).Groups {
			names = append(names, g.Group)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	groups, _ := describeShareGroups(ctx, client, names[:min(len(names), maxActiveShareGroups)])
	for _, g := range groups {
		if _, reads := g.subscribed[topic]; reads {
			reading = append(reading, g.Group)
		}
	}
	slices.Sort(reading)
	return reading
}
