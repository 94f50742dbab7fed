package records

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/counts"
)

// maxNamedTopics is the number of names beyond which all topics are asked for instead.
const maxNamedTopics = 1000

// Topics is the result of LookUpAll.
type Topics struct {
	found    map[string]Topic
	failures map[string]*kerr.Error
}

// LookUpAll looks up many topics in one request.
func LookUpAll(ctx context.Context, client *kgo.Client, names []string) (Topics, error) {
	all, wanted := Topics{map[string]Topic{}, map[string]*kerr.Error{}}, map[string]bool{}
	for _, name := range names {
		wanted[name] = true
	}
	if len(wanted) == 0 {
		return all, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	if len(wanted) <= maxNamedTopics {
		for _, name := range slices.Sorted(maps.Keys(wanted)) {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return all, err
	}
	for _, t := range resp.Topics {
		switch {
		case t.Topic == nil || !wanted[*t.Topic]:
		case t.ErrorCode != 0:
			all.failures[*t.Topic] = kerr.TypedErrorForCode(t.ErrorCode)
		default:
			all.found[*t.Topic] = topicOf(*t.Topic, t)
		}
	}
	return all, nil
}

// Get returns one of the topics, or why it is missing.
func (all Topics) Get(name string) (Topic, *kerr.Error) {
	t, found := all.found[name]
	if found || all.failures[name] != nil {
		return t, all.failures[name]
	}
	return t, kerr.UnknownTopicOrPartition
}

// Count asks the leaders of the topics once, and returns an answer for each question.
func (all Topics) Count(ctx context.Context, client *kgo.Client, q counts.Query) []counts.Answer {
	return counts.Route{
		Leader: func(q counts.Question) (int32, *kerr.Error) {
			t, err := all.Get(q.Topic)
			switch {
			case err != nil:
				return 0, err
			case !t.Has(q.Partition) || t.Leaders[q.Partition] < 0:
				return 0, kerr.LeaderNotAvailable
			}
			return t.Leaders[q.Partition], nil
		},
		Send: func(broker int32, req *kmsg.DescribeConfigsRequest) (kmsg.Response, error) {
			return req.RequestWith(ctx, client.Broker(int(broker)))
		},
	}.Ask(q)
}
