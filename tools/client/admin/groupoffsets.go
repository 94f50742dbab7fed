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

	"millrace/tools/client/records"
)

// Committed returns a group's offsets of one topic. A group that does not exist has none.
func (c *Client) Committed(ctx context.Context, group, topic string) (committed records.Offsets, err error) {
	err = c.atCoordinator(ctx, func(client *kgo.Client) error {
		fetched, err := kadm.NewClient(client).FetchOffsets(ctx, group)
		if err = cmp.Or(err, fetched.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return fmt.Errorf("read the offsets of group %s: %w", group, err)
		}
		committed = records.Offsets{}
		for p, o := range fetched[topic] {
			if o.At >= 0 {
				committed[p] = o.At
			}
		}
		return nil
	})
	return committed, err
}

// GroupOffsets is Group.Offsets with retries, so that it waits for transactions.
func (c *Client) GroupOffsets(ctx context.Context, g *Group, topics []string, stable bool) (found kadm.Offsets, err error) {
	err = c.atCoordinator(ctx, func(client *kgo.Client) (err error) {
		found, err = g.Offsets(ctx, client, topics, stable)
		return err
	})
	return found, err
}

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
	if stable {
		err = g.checkFirstOffsets(ctx, client, topics)
		ctx = kadm.RequireStable(ctx)
	}
	fetched, fetchErr := kadm.NewClient(client).FetchOffsets(ctx, g.Group)
	err = cmp.Or(err, fetchErr)
	fetched.Each(func(o kadm.OffsetResponse) {
		if !slices.Contains(topics, o.Topic) {
			return
		}
		err = cmp.Or(err, o.Err)
		if o.At >= 0 {
			offsets.Add(o.Offset)
		}
	})
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return nil, WithMessage(err, fmt.Sprintf("an open transaction has offsets of group %s; wait for its end, or see `millrace txn list`", g.Group))
	}
	return offsets, err
}

// checkFirstOffsets fails while an open transaction has the group's first offset in a partition with a leader.
func (g *Group) checkFirstOffsets(ctx context.Context, client *kgo.Client, topics []string) error {
	details, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return err
	}
	var online kadm.TopicsSet
	details.EachPartition(func(p kadm.PartitionDetail) {
		if p.Leader >= 0 && slices.Contains(topics, p.Topic) {
			online.Add(p.Topic, p.Partition)
		}
	})
	_, err = StableOffsets(ctx, client, g.Group, online)
	return err
}

// StableOffsets returns the offsets of a group in some partitions, or UNSTABLE_OFFSET_COMMIT. It names the partitions, because a request
// for all offsets leaves out one whose first offset is in an open transaction. A group in retention.consumed.groups that has no offset
// gets the log start offset, which needs a leader.
func StableOffsets(ctx context.Context, client *kgo.Client, group string, in kadm.TopicsSet) (offsets kadm.Offsets, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = group, true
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
