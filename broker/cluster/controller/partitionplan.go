package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/broker/security/quota"
	"millrace/net/fair"
)

// Placer chooses the log dirs of this broker's new replicas.
type Placer interface {
	// Plan starts to place the new partitions of one commit on the given image. The returned function chooses the
	// directory.id for one partition. ok is false if no log dir can take the partition.
	Plan(im *meta.Image) func(topic string, partition int32) (dir meta.ID, ok bool)
}

// partitionPlan creates the new partitions of one commit, within the limits of the cluster and of this node.
type partitionPlan struct {
	im       *meta.Image
	brokers  brokerPlan
	rules    *Rules
	views    viewPlan
	claim    *claim
	quota    *quota.Mutations
	localDir func(topic string, partition int32) (meta.ID, bool) // nil without a Placer

	requested            int // by CreatePartitions, including those that were refused after they were placed
	added, maxPartitions int
	localReplicas        int    // on this node, including the added ones
	capacity             int    // limit on localReplicas; -1: none
	capacityReason       string // the resource that sets the capacity
}

// planPartitions must be called with c.deciding held.
func (c *Controller) planPartitions(im *meta.Image, m *quota.Mutations, cl *claim) *partitionPlan {
	p := &partitionPlan{
		im: im, brokers: brokerPlan{cluster: newLoad()}, quota: m, claim: cl, rules: c.rules, views: viewPlan{im: im, claim: cl},
		maxPartitions: c.opts.MaxPartitions, localReplicas: im.PartitionCount, capacity: -1,
	}
	if len(im.Brokers) > 1 {
		p.brokers.cluster = c.load.of(im)
		p.localReplicas = p.brokers.cluster.leaders[im.NodeID] + p.brokers.cluster.followers[im.NodeID]
	}
	for b := range im.ElectionState().Brokers() {
		if c.term.election.Unwritable(b) {
			p.brokers.unwritable = append(p.brokers.unwritable, b.ID)
		}
	}
	if c.opts.Capacity != nil {
		p.capacity, p.capacityReason = c.opts.Capacity(im)
	}
	full := false
	if placer := c.placer.Load(); placer != nil {
		p.localDir = (*placer).Plan(im)
		full = len(im.Brokers) > 1 && !hasRoom(*placer, im)
	}
	p.brokers.candidates = slices.DeleteFunc(slices.Clone(im.Brokers), func(n meta.Node) bool {
		return full && n.ID == im.NodeID || isDraining(im, n.ID) || isCordoned(im, n.ID)
	})
	return p
}

// hasRoom reports whether any log dir takes new partitions. It uses a plan of its own, because a plan counts its choices.
func hasRoom(placer Placer, im *meta.Image) bool {
	_, ok := placer.Plan(im)("", 0)
	return ok
}

// create returns the records that create partitions numbered from first.
func (p *partitionPlan) create(topic string, id meta.ID, first int, assignments [][]int32) ([]meta.Change, *apiError) {
	local := 0
	for _, replicas := range assignments {
		if slices.Contains(replicas, p.im.NodeID) {
			local++
		}
	}
	if r := p.checkLimits(topic, len(assignments), local); r != nil {
		return nil, r
	}
	records := make([]meta.Change, len(assignments))
	for i, replicas := range assignments {
		record := &meta.PartitionRecord{Partition: int32(first + i), TopicID: id, Replicas: replicas}
		if r := p.complete(topic, record); r != nil {
			return nil, r
		}
		records[i] = record
	}
	if r := admitMutation(p.quota, len(assignments)); r != nil {
		return nil, r
	}
	p.added += len(assignments)
	p.localReplicas += local
	return records, nil
}

func (p *partitionPlan) checkLimits(topic string, partitions, local int) *apiError {
	const overLimit = "The cluster would have %d partitions, which is more than its limit of %d%s."
	total := p.im.PartitionCount + p.added + partitions
	// Internal topics are exempt, because groups must keep working on a machine that is at capacity.
	full := local > 0 && p.capacity >= 0 && p.capacity < p.maxPartitions && p.localReplicas+local > p.capacity && !meta.IsInternal(topic)
	switch {
	case full && len(p.im.Brokers) == 1:
		return errorf(kerr.PolicyViolation, overLimit, total, p.capacity, ": "+p.capacityReason)
	case full:
		return errorf(kerr.PolicyViolation, "Broker %d would have %d replicas, which is more than its limit of %d: %s.",
			p.im.NodeID, p.localReplicas+local, p.capacity, p.capacityReason)
	case total > p.maxPartitions:
		return errorf(kerr.PolicyViolation, overLimit, total, p.maxPartitions, "")
	case meta.IsInternal(topic) || p.claim.owner == fair.Node:
		return nil
	}
	r := p.claim.take(measurePartitions, partitions, p.maxPartitions, "partitions")
	if r == nil && p.capacity >= 0 && p.capacity < p.maxPartitions {
		r = p.claim.take(measureLocalReplicas, local, p.capacity, "replicas on a broker")
	}
	return r
}

// complete sets the log dirs, the ISR and the leader of a new partition. A broker with several log dirs chooses one
// itself, unless it is on this node.
func (p *partitionPlan) complete(topic string, record *meta.PartitionRecord) *apiError {
	if r := checkTakesReplicas(p.im, record.Replicas, nil); r != nil {
		return r
	}
	record.Directories = make([]meta.ID, len(record.Replicas))
	for i, id := range record.Replicas {
		n, _ := p.im.Broker(id)
		switch {
		case id == p.im.NodeID && p.localDir != nil:
			dir, ok := p.localDir(topic, record.Partition)
			if !ok {
				return tooFewBrokers(len(record.Replicas), len(record.Replicas)-1)
			}
			record.Directories[i] = dir
		case len(n.LogDirs) == 1:
			record.Directories[i] = n.LogDirs[0]
		}
		if canLead(n) {
			record.ISR = append(record.ISR, id)
		}
	}
	if len(record.ISR) == 0 {
		return errorf(kerr.InvalidReplicaAssignment,
			"All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", record.Partition)
	}
	willing := slices.IndexFunc(record.ISR, func(id int32) bool { return !p.im.Config.Balance.AvoidsLeadership(id) })
	record.Leader = record.ISR[max(willing, 0)]
	return nil
}
