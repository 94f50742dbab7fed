package health

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/tools/client/admin"
)

// Views returns which of the topics are views. Metadata lists a view with the replicas of its source, which must neither be
// counted twice nor be moved. Only the configs of the topics that have no log in dirs are requested. After an error, the
// topics count as ordinary ones.
func Views(ctx context.Context, broker kmsg.Requestor, topics map[string]bool, dirs []kmsg.DescribeLogDirsResponseDir) map[string]bool {
	stored := map[string]bool{}
	for _, d := range dirs {
		for _, t := range d.Topics {
			stored[t.Topic] = true
		}
	}
	unstored := slices.DeleteFunc(slices.Collect(maps.Keys(topics)), func(name string) bool { return stored[name] })
	sources, _ := admin.TopicConfig(ctx, broker, config.ViewSource, unstored)
	views := map[string]bool{}
	for name, source := range sources {
		views[name] = source != ""
	}
	return views
}
