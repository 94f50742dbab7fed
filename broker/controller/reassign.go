package controller

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/election"
)

// AlterPartitionAssignments handles Kafka's AlterPartitionReassignments request (key 45, versions 0-1). It answers when
// the reassignments have started.
func (c *Controller) AlterPartitionAssignments(client server.Client, req *kmsg.AlterPartitionAssignmentsRequest) *kmsg.AlterPartitionAssignmentsResponse {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	mayResize := req.Version == 0 || req.AllowReplicationFactorChange
	resp.AllowReplicationFactorChange = mayResize
	if r := c.checkItems(client.User(), reassignmentItems(req), maxItemsPerRequest, "replicas"); r != nil {
		resp.ErrorCode, resp.ErrorMessage = r.result()
		return resp
	}
	results := map[meta.TopicPartition]*apiError{}
	err := c.decideFor(client, "reassign partitions", func(d *draft) error {
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				id := meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				if _, done := results[id]; !done {
					results[id] = d.alterAssignment(id, p.Replicas, mayResize)
				}
			}
		}
		return nil
	})
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = commitError(err).result()
		return resp
	}
	for _, t := range req.Topics {
		rt := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			rp.Partition = p.Partition
			rp.ErrorCode, rp.ErrorMessage = results[meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}].result()
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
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

func (d *draft) alterAssignment(p meta.TopicPartition, target []int32, mayResize bool) *apiError {
	t := d.im.Topic(p.Topic)
	switch {
	case t == nil:
		return errorf(kerr.UnknownTopicOrPartition, "Unable to find a topic named %s.", p.Topic)
	case t.IsView():
		return partitionsOfViewError(t)
	case p.Partition < 0 || int(p.Partition) >= len(t.Partitions):
		return errorf(kerr.UnknownTopicOrPartition, "Unable to find partition %s:%d.", p.Topic, p.Partition)
	}
	if size := len(t.Partitions[p.Partition].Target()); !mayResize && len(target) != size && checkAssignment(d.im, target, 0) == nil {
		return errorf(kerr.InvalidReplicationFactor, "The replication factor is changed from %d to %d", size, len(target))
	}
	return d.reassign(t, p.Partition, target)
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
