package controller

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
)

// CreatePartitions handles the CreatePartitions request (key 37, versions 0-3).
func (c *Controller) CreatePartitions(client server.Client, req *kmsg.CreatePartitionsRequest) *kmsg.CreatePartitionsResponse {
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	seen := make(map[string]int)
	topics := wire.LastOfEach(req.Topics, func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
	items := 0
	for _, t := range req.Topics {
		items += partitionItems(t.Topic, 1)
		for _, a := range t.Assignment {
			items += len(a.Replicas)
		}
		seen[t.Topic]++
	}
	results := make(map[string]*apiError)
	m := c.mutationQuota(client, req.Version >= 3)
	build := func(im *meta.Image, cl *claim) []meta.Change {
		var changes []meta.Change
		plan := c.planPartitions(im, m, cl)
		for i := range topics {
			t := &topics[i]
			if seen[t.Topic] > 1 {
				results[t.Topic] = errorf(kerr.InvalidRequest, "Duplicate topic name.")
				continue
			}
			if found := im.Topic(t.Topic); found != nil {
				results[t.Topic] = firstRefusal(c.rules.Grow, func(rule GrowthRule) error { return rule(im, found, req) })
			}
			if results[t.Topic] != nil {
				continue
			}
			more, r := addPartitions(plan, t)
			results[t.Topic] = r
			changes = append(changes, more...)
		}
		if req.ValidateOnly {
			return nil
		}
		return changes
	}
	failed := c.checkItems(client.User(), items, maxItemsPerRequest, "topics and replicas")
	if failed == nil {
		failed = c.inTurnWithClaim(client.Context(), client.User(), func(cl *claim) *apiError {
			return c.commit("create partitions", func(im *meta.Image) []meta.Change { return build(im, cl) })
		})
	}
	resp.ThrottleMillis = m.ThrottleMs(time.Now())
	for _, t := range topics {
		out := kmsg.CreatePartitionsResponseTopic{Topic: t.Topic}
		out.ErrorCode, out.ErrorMessage = cmp.Or(results[t.Topic], failed).result()
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// addPartitions returns the records for a topic's new partitions.
func addPartitions(p *partitionPlan, t *kmsg.CreatePartitionsRequestTopic) ([]meta.Change, *apiError) {
	topic := p.im.Topic(t.Topic)
	if topic == nil {
		return nil, codeOnlyError(kerr.UnknownTopicOrPartition)
	}
	if topic.IsView() {
		return nil, partitionsOfViewError(topic)
	}
	have := len(topic.Partitions)
	more := int(t.Count) - have
	switch owned := p.rules.owned(p.im, t.Topic); {
	case more == 0:
		return nil, errorf(kerr.InvalidPartitions, "Topic already has %d partition(s).", have)
	case more < 0:
		return nil, errorf(kerr.InvalidPartitions, "The topic %s currently has %d partition(s); %d would not be an increase.", t.Topic, have, t.Count)
	case t.Topic == meta.ConsumerOffsets:
		// Kafka allows this, and most groups then lose their offsets at the next restart.
		return nil, errorf(kerr.InvalidPartitions, "The partition count of %s cannot be changed, because it determines where each group's offsets are stored.", t.Topic)
	case t.Topic == meta.TransactionState:
		// Likewise, producers would no longer be fenced by their successors.
		return nil, errorf(kerr.InvalidPartitions, "The partition count of %s cannot be changed, because it determines where each transaction is stored.", t.Topic)
	case t.Topic == meta.ShareGroupState:
		return nil, errorf(kerr.InvalidPartitions, "The partition count of %s cannot be changed, because it determines where the state of each share partition is stored.", t.Topic)
	case owned != nil:
		return nil, owned.partitionsError()
	case p.requested+more > maxPartitionsPerRequest:
		return nil, errorf(kerr.PolicyViolation, "Excessively large number of additional partitions per request.")
	}
	p.requested += more
	if r := p.views.growSource(t.Topic, more); r != nil {
		return nil, r
	}
	assignments, r := newAssignments(p, t, topic.Partitions, more)
	if r != nil {
		return nil, r
	}
	return p.create(t.Topic, topic.ID, have, assignments)
}

// newAssignments returns the replicas of a topic's new partitions: those in the request, or else the controller's choice.
func newAssignments(p *partitionPlan, t *kmsg.CreatePartitionsRequestTopic, existing []meta.Partition, more int) ([][]int32, *apiError) {
	replication := len(existing[0].Target())
	if t.Assignment == nil {
		return p.brokers.place(existing, more, replication)
	}
	if len(t.Assignment) != more {
		return nil, errorf(kerr.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", more, len(t.Assignment))
	}
	var assignments [][]int32
	for _, a := range t.Assignment {
		if r := checkAssignment(p.im, a.Replicas, replication); r != nil {
			return nil, r
		}
		assignments = append(assignments, a.Replicas)
	}
	p.brokers.count(assignments)
	return assignments, nil
}
