package queues

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// CheckSeek returns the most records that topics delete because a group skips them. It refuses to skip jobs or dead letters, which
// have commands of their own for that.
func CheckSeek(ctx context.Context, client *kgo.Client, g *admin.Group, moves []admin.OffsetMove) (deleted int64, _ error) {
	skipped := map[string]int64{}
	for _, m := range moves {
		if m.Skipped > 0 {
			skipped[m.Topic] += m.Skipped
		}
	}
	settings, err := DescribeTopics(ctx, client, slices.Collect(maps.Keys(skipped))...)
	for topic, n := range skipped {
		switch {
		case g.Group == RedriveGroup(topic):
			return 0, refuse(QueueConflict, "this would delete up to %s of %s", display.Plural(n, "dead letter"), topic).
				advise("to drop them, use", "queue discard "+topic)
		case !settings[topic].KeepsRecordsFor(g.Group):
		case g.Type == admin.ShareGroup:
			return 0, refuse(QueueConflict, "this would delete up to %s of %s", display.Plural(n, "job"), topic).
				advise("to drop them, use", "topic trim "+topic)
		default:
			deleted += n
		}
	}
	return deleted, err
}
