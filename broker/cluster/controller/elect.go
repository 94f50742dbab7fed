package controller

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// The election types of an ElectLeaders request.
const (
	preferredElection = 0
	uncleanElection   = 1
)

// ElectLeaders handles the ElectLeaders request (key 43, versions 0-2). It waits for unclean elections, which compare
// the replicas' logs, until the request's time-out. As in Kafka, the answer to a request for all partitions lists every
// topic, but not the partitions that need no election.
func (c *Controller) ElectLeaders(client server.Client, req *kmsg.ElectLeadersRequest) *kmsg.ElectLeadersResponse {
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	topics, results, failed := c.elect(client, req)
	resp.ErrorCode, _ = failed.result()
	for _, t := range topics {
		rt := kmsg.ElectLeadersResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			r := cmp.Or(results[meta.TopicPartition{Topic: t.Topic, Partition: p}], failed)
			rp := kmsg.ElectLeadersResponseTopicPartition{Partition: p}
			rp.ErrorCode, rp.ErrorMessage = r.result()
			if req.Topics != nil || rp.ErrorCode != kerr.ElectionNotNeeded.Code {
				rt.Partitions = append(rt.Partitions, rp)
			}
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// elect returns the partitions that the request stands for, the result of each, and the error of the whole request.
func (c *Controller) elect(client server.Client, req *kmsg.ElectLeadersRequest) ([]kmsg.ElectLeadersRequestTopic, map[meta.TopicPartition]*apiError, *apiError) {
	topics, results := req.Topics, map[meta.TopicPartition]*apiError{}
	if req.ElectionType != preferredElection && req.ElectionType != uncleanElection {
		return topics, nil, errorf(kerr.InvalidRequest, "Unknown election type %d", req.ElectionType)
	}
	items := 0
	for _, t := range topics {
		items += partitionItems(t.Topic, len(t.Partitions))
	}
	if r := c.checkItems(client.User(), items, maxItemsPerRequest, "partitions"); r != nil {
		return topics, nil, r
	}
	var started []meta.TopicPartition
	var termCtx context.Context
	err := c.decideFor(client, "elect leaders", func(d *draft) error {
		termCtx = d.ctx
		if req.Topics == nil {
			topics = allPartitions(d.im)
		}
		for _, t := range topics {
			for _, index := range t.Partitions {
				p := meta.TopicPartition{Topic: t.Topic, Partition: index}
				if _, done := results[p]; done {
					continue
				}
				if results[p] = d.elect(p, req.ElectionType); results[p] == nil && req.ElectionType == uncleanElection {
					started = append(started, p)
				}
			}
		}
		return nil
	})
	if err != nil {
		return topics, results, commitError(err)
	}
	ctx, cancel := context.WithTimeout(termCtx, time.Duration(req.TimeoutMillis)*time.Millisecond)
	defer cancel()
	defer context.AfterFunc(client.Context(), cancel)()
	for _, p := range c.awaitLeaders(ctx, started) {
		results[p] = errorf(kerr.RequestTimedOut, "The election has not ended yet.")
	}
	return topics, results, nil
}

func allPartitions(im *meta.Image) (topics []kmsg.ElectLeadersRequestTopic) {
	for _, t := range im.Topics() {
		indexes := make([]int32, len(t.Partitions))
		for i := range indexes {
			indexes[i] = int32(i)
		}
		topics = append(topics, kmsg.ElectLeadersRequestTopic{Topic: t.Name, Partitions: indexes})
	}
	return topics
}

// Results with Kafka's messages. A request can have 100,000 of them, so they are shared.
var (
	electionNotNeeded           = errorf(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")
	preferredLeaderNotAvailable = errorf(kerr.PreferredLeaderNotAvailable, "Preferred leader was not available.")
	eligibleLeadersNotAvailable = errorf(kerr.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
)

func (d *draft) elect(p meta.TopicPartition, electionType int8) *apiError {
	t := d.im.Topic(p.Topic)
	if t == nil {
		return errorf(kerr.UnknownTopicOrPartition, "No such topic as %s", p.Topic)
	}
	elect := d.election.ElectPreferred
	if electionType == uncleanElection {
		elect = d.election.ElectUnclean
	}
	decision, err := elect(d.state, d.now, election.PartitionID{Topic: t.ID, Index: p.Partition})
	d.apply(decision)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, election.ErrElectionNotNeeded):
		return electionNotNeeded
	case errors.Is(err, election.ErrPreferredLeaderNotAvailable):
		return preferredLeaderNotAvailable
	case errors.Is(err, election.ErrEligibleLeadersNotAvailable):
		return eligibleLeadersNotAvailable
	}
	return errorf(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", p.Topic, p.Partition)
}

// awaitLeaders waits until each partition has a leader or is deleted. It returns those that have none when ctx ends.
func (c *Controller) awaitLeaders(ctx context.Context, partitions []meta.TopicPartition) []meta.TopicPartition {
	for {
		im := c.store.Image()
		partitions = slices.DeleteFunc(partitions, func(p meta.TopicPartition) bool {
			t := im.Topic(p.Topic)
			return t == nil || int(p.Partition) >= len(t.Partitions) || t.Partitions[p.Partition].Leader != isr.NoLeader
		})
		if len(partitions) == 0 || c.store.AwaitApplied(ctx, im.Version+1) != nil {
			return partitions
		}
	}
}
