package records

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Topic has what is needed to send a request to the leaders of a topic.
type Topic struct {
	Name    string
	ID      [16]byte
	Leaders []int32 // by partition; -1 if there is none

	operations int32 // a bit for each operation that the caller may use, if it was asked for
}

// LookUp returns an existing topic. With a positive maxAge it may use the client's cache, but not for an error.
func LookUp(ctx context.Context, client *kgo.Client, name string, maxAge time.Duration) (Topic, error) {
	return lookUp(ctx, client, name, maxAge, false)
}

// LookUpFor fails unless the caller may use an operation on the topic. A fetch would tell too, but only if there is
// something to fetch.
func LookUpFor(ctx context.Context, client *kgo.Client, name string, op kmsg.ACLOperation) (Topic, error) {
	t, err := lookUp(ctx, client, name, 0, true)
	if err == nil && t.operations != math.MinInt32 && t.operations&(1<<op) == 0 {
		err = fmt.Errorf("%s topic %s: %w", strings.ToLower(op.String()), name, kerr.TopicAuthorizationFailed)
	}
	return t, err
}

func lookUp(ctx context.Context, client *kgo.Client, name string, maxAge time.Duration, withOperations bool) (Topic, error) {
	if name == "" {
		return Topic{}, kerr.InvalidTopicException
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{{Topic: &name}}, withOperations
	var resp *kmsg.MetadataResponse
	var err error
	if maxAge > 0 {
		resp, err = client.RequestCachedMetadata(ctx, req, maxAge)
	}
	if err == nil && (resp == nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0) {
		resp, err = req.RequestWith(ctx, client)
	}
	if err == nil && len(resp.Topics) != 1 {
		err = kerr.UnknownTopicOrPartition
	} else if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return Topic{}, fmt.Errorf("look up topic %s: %w", name, err)
	}
	return topicOf(name, resp.Topics[0]), nil
}

func topicOf(name string, found kmsg.MetadataResponseTopic) Topic {
	t := Topic{Name: name, ID: found.TopicID, Leaders: make([]int32, len(found.Partitions)), operations: found.AuthorizedOperations}
	for _, p := range found.Partitions {
		if t.Has(p.Partition) {
			t.Leaders[p.Partition] = p.Leader
		}
	}
	return t
}

// Has reports whether the topic has a partition.
func (t Topic) Has(partition int32) bool { return partition >= 0 && int(partition) < len(t.Leaders) }

// Check returns an error that wraps kerr.UnknownTopicOrPartition unless the topic has the partitions.
func (t Topic) Check(partitions ...int32) error {
	for _, p := range partitions {
		if !t.Has(p) {
			return fmt.Errorf("topic %s has no partition %d; use 0 to %d: %w", t.Name, p, len(t.Leaders)-1, kerr.UnknownTopicOrPartition)
		}
	}
	return nil
}

// Partitions returns all partitions in ascending order.
func (t Topic) Partitions() []int32 {
	all := make([]int32, len(t.Leaders))
	for i := range all {
		all[i] = int32(i)
	}
	return all
}
