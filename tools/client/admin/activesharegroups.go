package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// maxActiveShareGroups bounds the groups that ActiveShareGroups examines.
const maxActiveShareGroups = 200

// ActiveShareGroups returns the sorted names of share groups with a member that subscribes to a topic. It is meant for hints: it
// leaves out the groups that it cannot read, and examines only some if very many have members.
func ActiveShareGroups(ctx context.Context, client *kgo.Client, topic string) (reading []string) {
	listed, _ := kadm.NewClient(client).ListGroupsByType(ctx, []string{ShareGroup}, "Stable")
	names := listed.Groups()
	if len(names) == 0 {
		return nil
	}
	groups, _ := describeShareGroups(ctx, client, names[:min(len(names), maxActiveShareGroups)])
	for _, g := range groups {
		if _, reads := g.subscribed[topic]; reads {
			reading = append(reading, g.Group)
		}
	}
	slices.Sort(reading)
	return reading
}
