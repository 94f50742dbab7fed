package health

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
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
	req := kmsg.NewPtrDescribeConfigsRequest()
	for name := range topics {
		if !stored[name] {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{config.ViewSource},
			})
		}
	}
	if len(req.Resources) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil
	}
	views := map[string]bool{}
	for _, r := range resp.Resources {
		views[r.ResourceName] = len(r.Configs) == 1 && r.Configs[0].Value != nil && *r.Configs[0].Value != ""
	}
	return views
}
