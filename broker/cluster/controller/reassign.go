package controller

import (
	"cmp"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/election"
)

// AlterPartitionAssignments handles Kafka's AlterPartitionReassignments request (key 45, versions 0-1). It answers when
// the reassignments have started. As in Kafka, each entry is checked against the state before the request, and the last
// entry that changes a partition counts.
func (c *Controller) AlterPartitionAssignments(client server.Client, req *kmsg.AlterPartitionAssignmentsRequest) *kmsg.AlterPartitionAssignmentsResponse {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	mayResize := req.Version == 0 || req.AllowReplicationFactorChange
	resp.AllowReplicationFactorChange = mayResize
	if r := c.checkItems(client.User(), reassignmentItems(req), maxItemsPerRequest, "replicas"); r != nil {
		resp.ErrorCode, resp.ErrorMessage = r.result()
		return resp
	}
	err := c.decideFor(client, "reassign partitions", func(d *draft) error {
		resp.Topics = make([]kmsg.AlterPartitionAssignmentsResponseTopic, len(req.Topics))
		changed := map[meta.TopicPartition]bool{}
		for i, t := range slices.Backward(req.Topics) {
			results := make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(t.Partitions))
			resp.Topics[i].Topic, resp.Topics[i].Partitions = t.Topic, results
			for j, p := range slices.Backward(t.Partitions) {
				id, before := meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}, len(d.changes)
				r := checkReassignment(d.im, id, p.Replicas, mayResize)
				if r == nil && !changed[id] {
					r = d.reassign(d.im.Topic(t.Topic), p.Partition, p.Replicas)
					changed[id] = len(d.changes) > before
				}
				results[j].Partition = p.Partition
				results[j].ErrorCode, results[j].ErrorMessage = r.result()
			}
		}
		// A partition that one entry leaves as it is and another moves keeps its throttles.
		d.alreadyAssigned = slices.DeleteFunc(d.alreadyAssigned, func(id election.PartitionID) bool {
			return changed[meta.TopicPartition{Topic: d.im.TopicByID(id.Topic).Name, Partition: id.Index}]
		})
		return nil
	})
	if err != nil {
		resp.Topics = nil
		resp.ErrorCode, resp.ErrorMessage = commitError(err).result()
	}
	return resp
}

func reassignmentItems(req *kmsg.AlterPartitionAssignmentsRequest) (items int) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			items += partitionItems(t.Topic, len(p.Replicas))
		}
	}
	return items
}

func checkReassignment(im *meta.Image, p meta.TopicPartition, target []int32, mayResize bool) *apiError {
	t := im.Topic(p.Topic)
	switch {
	case t == nil:
		return errorf(kerr.UnknownTopicOrPartition, "Unable to find a topic named %s.", p.Topic)
	case t.IsView():
		return partitionsOfViewError(t)
	case p.Partition < 0 || int(p.Partition) >= len(t.Partitions):
		return errorf(kerr.UnknownTopicOrPartition, "Unable to find partition %s:%d.", p.Topic, p.Partition)
	case target == nil && !t.Partitions[p.Partition].Reassigning():
		return codeOnlyError(kerr.NoReassignmentInProgress)
	case target == nil:
		return nil
	}
	r := checkAssignment(im, target, 0)
	if size := len(t.Partitions[p.Partition].Target()); r == nil && !mayResize && len(target) != size {
		return errorf(kerr.InvalidReplicationFactor, "The replication factor is changed from %d to %d", size, len(target))
	}
	return cmp.Or(r, checkTakesReplicas(im, target, t.Partitions[p.Partition].Replicas))
}

// reassign starts to move an existing partition to the target replicas, in place of any reassignment in progress. A nil
// target cancels the reassignment. A second change to the same partition in one draft must call advance first.
func (d *draft) reassign(t *meta.Topic, index int32, target []int32) *apiError {
	id := election.PartitionID{Topic: t.ID, Index: index}
	var decision election.Decision
	var err error
	if target == nil {
		decision, err = d.election.CancelReassignment(d.state, d.now, id)
	} else if r := checkAssignment(d.im, target, 0); r != nil {
		return r
	} else if r := checkTakesReplicas(d.im, target, t.Partitions[index].Replicas); r != nil {
		return r
	} else {
		decision, err = d.election.Reassign(d.state, d.now, id, target)
	}
	switch {
	case errors.Is(err, election.ErrNoReassignmentInProgress):
		return codeOnlyError(kerr.NoReassignmentInProgress)
	case errors.Is(err, election.ErrOriginalReplicasBehind):
		return errorf(kerr.InvalidReplicaAssignment,
			"Unable to revert partition assignment for %s:%d because too few of its original replicas are in sync.", t.Name, index)
	case err != nil:
		return standardError(kerr.UnknownTopicOrPartition)
	}
	if !d.apply(decision) && !t.Partitions[index].Reassigning() {
		d.alreadyAssigned = append(d.alreadyAssigned, id)
	}
	return nil
}

// ListPartitionReassignments handles the ListPartitionReassignments request (key 46, version 0). As in Kafka, unknown
// partitions are left out.
func (c *Controller) ListPartitionReassignments(_ server.Client, req *kmsg.ListPartitionReassignmentsRequest) *kmsg.ListPartitionReassignmentsResponse {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	if !c.active() {
		resp.ErrorCode, resp.ErrorMessage = commitError(meta.ErrNotController).result()
		return resp
	}
	im := c.store.Image()
	list := func(name string, indexes []int32) {
		if rt := listReassignments(im.Topic(name), indexes); len(rt.Partitions) > 0 {
			resp.Topics = append(resp.Topics, rt)
		}
	}
	if req.Topics == nil {
		for _, t := range allPartitions(im) {
			list(t.Topic, t.Partitions)
		}
	}
	for _, t := range req.Topics {
		list(t.Topic, t.Partitions)
	}
	return resp
}

func listReassignments(t *meta.Topic, indexes []int32) kmsg.ListPartitionReassignmentsResponseTopic {
	rt := kmsg.NewListPartitionReassignmentsResponseTopic()
	for _, i := range indexes {
		if t == nil || i < 0 || int(i) >= len(t.Partitions) || !t.Partitions[i].Reassigning() {
			continue
		}
		p := &t.Partitions[i]
		rp := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
		rp.Partition, rp.Replicas, rp.AddingReplicas, rp.RemovingReplicas = i, p.Replicas, p.Adding, p.Removing
		rt.Topic, rt.Partitions = t.Name, append(rt.Partitions, rp)
	}
	return rt
}
