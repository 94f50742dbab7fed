package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// AlterPartitionAssignments handles Kafka's AlterPartitionReassignments request (key 45, versions 0-1). Reassignment
// is not implemented, so a partition can only be assigned the replicas that it already has, which succeeds at once.
// Tools send such a request when they move replicas between log dirs.
func (c *Controller) AlterPartitionAssignments(_ server.Client, req *kmsg.AlterPartitionAssignmentsRequest) *kmsg.AlterPartitionAssignmentsResponse {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	if !c.active() {
		resp.ErrorCode, resp.ErrorMessage = commitError(meta.ErrNotController).result()
		return resp
	}
	im := c.store.Image()
	for _, t := range req.Topics {
		rt := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			rp.Partition = p.Partition
			rp.ErrorCode, rp.ErrorMessage = reassign(im, t.Topic, p.Partition, p.Replicas).result()
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// reassign validates the assignment of replicas to a partition. Nil replicas cancel a reassignment.
func reassign(im *meta.Image, topic string, partition int32, replicas []int32) *apiError {
	t := im.Topic(topic)
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return standardError(kerr.UnknownTopicOrPartition)
	}
	if replicas == nil {
		return standardError(kerr.NoReassignmentInProgress)
	}
	if r := checkAssignment(im, replicas, 0); r != nil {
		return r
	}
	if !slices.Equal(slices.Sorted(slices.Values(replicas)), slices.Sorted(slices.Values(t.Partitions[partition].Replicas))) {
		return errorf(kerr.InvalidReplicaAssignment, "Replicas cannot be moved between brokers by this version of Millrace.")
	}
	return nil
}

// ListPartitionReassignments handles the ListPartitionReassignments request (key 46, version 0). No reassignment is
// ever in progress.
func (c *Controller) ListPartitionReassignments(_ server.Client, req *kmsg.ListPartitionReassignmentsRequest) *kmsg.ListPartitionReassignmentsResponse {
	return req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
}
