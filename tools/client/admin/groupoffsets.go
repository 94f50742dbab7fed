package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Offsets returns the group's offsets in the given topics with their metadata, or the start offsets of a share group. With
// stable, it fails with UNSTABLE_OFFSET_COMMIT while an open transaction has committed one of them.
func (g *Group) Offsets(ctx context.Context, client *kgo.Client, topics []string, stable bool) (offsets kadm.Offsets, err error) {
	if g.Type == ShareGroup {
		for _, topic := range topics {
			for partition, p := range g.positions[topic] {
				offsets.AddOffset(topic, partition, p.offset, -1)
			}
		}
		return offsets, nil
	}
	details, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, err
	}
	var partitions kadm.TopicsSet
	for _, topic := range topics {
		switch t := details[topic]; {
		case t.Err == nil:
			partitions.Add(topic, t.Partitions.Numbers()...)
		case !errors.Is(t.Err, kerr.UnknownTopicOrPartition):
			return nil, fmt.Errorf("topic %s: %w", topic, t.Err)
		}
	}
	offsets, err = FetchOffsets(ctx, client, g.Group, partitions, stable)
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return nil, WithMessage(err, fmt.Sprintf("an open transaction has offsets of group %s; wait for its end, or see `millrace txn list`", g.Group))
	}
	return offsets, err
}

// FetchOffsets returns the committed offsets of a group in some partitions. It names them, because a request for all offsets leaves
// out a partition whose first offset is in an open transaction, even with stable.
func FetchOffsets(ctx context.Context, client *kgo.Client, group string, in kadm.TopicsSet, stable bool) (offsets kadm.Offsets, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = group, stable
	for _, t := range in.Sorted() {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	if len(req.Topics) == 0 {
		return nil, nil
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			if p.Offset >= 0 {
				metadata := *cmp.Or(p.Metadata, new(""))
				offsets.Add(kadm.Offset{Topic: t.Topic, Partition: p.Partition, At: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: metadata})
			}
		}
	}
	return offsets, err
}

// DeleteOffsets deletes the group's offsets in the given topics. No member may read those, and a share group must have no members.
func (g *Group) DeleteOffsets(ctx context.Context, client *kgo.Client, topics []string) error {
	if g.Type == ShareGroup {
		responses, err := kadm.NewClient(client).DeleteShareGroupOffsets(ctx, g.Group, topics...)
		return cmp.Or(err, responses.Error())
	}
	var set kadm.TopicsSet
	for _, p := range g.Partitions {
		if slices.Contains(topics, p.Topic) {
			set.Add(p.Topic, p.Partition)
		}
	}
	responses, err := kadm.NewClient(client).DeleteOffsets(ctx, g.Group, set)
	return cmp.Or(err, responses.Error())
}
