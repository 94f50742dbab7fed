package controller_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/replication/election"
)

// expectReassignment sends a request that does not allow the replication factor to change.
func (c *cluster) expectReassignment(topic string, partition int32, replicas []int32, want error) {
	c.t.Helper()
	resp := c.handle(&kmsg.AlterPartitionAssignmentsRequest{Version: 1, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}}},
	}}).(*kmsg.AlterPartitionAssignmentsResponse)
	if got := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); got != want {
		c.t.Errorf("%s-%d to %v: got %v, want %v", topic, partition, replicas, got, want)
	}
}

func TestInvalidReassignmentsAreRefused(t *testing.T) {
	c := openCluster(t, 3, nil)
	c.createOn("t", []int32{1, 2})
	c.expectReassignment("t", 0, []int32{1, 4}, kerr.InvalidReplicaAssignment)
	c.expectReassignment("t", 0, []int32{1, 1}, kerr.InvalidReplicaAssignment)
	c.expectReassignment("t", 0, []int32{}, kerr.InvalidReplicaAssignment)
	c.expectReassignment("t", 0, []int32{1, 2, 3}, kerr.InvalidReplicationFactor)
	c.expectReassignment("t", 0, nil, kerr.NoReassignmentInProgress)
	c.expectReassignment("t", 1, []int32{1, 2}, kerr.UnknownTopicOrPartition)
	c.expectReassignment("u", 0, []int32{1, 2}, kerr.UnknownTopicOrPartition)
	c.expectReassignment("t", 0, []int32{1, 3}, nil)
	c.expectReassignment("t", 0, []int32{3, 2}, nil) // the three replicas of a move are not the replication factor
}

func TestAReassignmentRemovesItsThrottleHoweverItEnds(t *testing.T) {
	c := openCluster(t, 3, nil)
	for _, name := range []string{"completed", "cancelled", "unchanged"} {
		c.createOn(name, []int32{1, 2}, config.LeaderThrottledReplicas, "0:1,0:2", config.FollowerThrottledReplicas, "0:3, 10:3")
	}
	c.createOn("all", []int32{1, 2}, config.LeaderThrottledReplicas, "*")
	expect := func(name, want string) {
		t.Helper()
		o := c.image().Topic(name).Overrides
		if got := fmt.Sprintf("%s|%s", o[config.LeaderThrottledReplicas], o[config.FollowerThrottledReplicas]); got != want {
			t.Errorf("%s has the throttled replicas %q, want %q", name, got, want)
		}
	}
	for _, name := range []string{"completed", "cancelled"} {
		c.expectReassignment(name, 0, []int32{1, 3}, nil)
		expect(name, "0:1,0:2|0:3, 10:3")
	}
	c.must(c.AlterPartitions([]election.Proposal{c.proposal("completed", 0, 1, 2, 3)}))
	c.expectReassignment("cancelled", 0, nil, nil)
	c.expectReassignment("unchanged", 0, []int32{1, 2}, nil)
	c.expectReassignment("all", 0, []int32{2, 1}, nil)
	for _, name := range []string{"completed", "cancelled", "unchanged"} {
		expect(name, "|10:3")
	}
	expect("all", "*|")
	c.expectLogged("reassignment started", "reassignment ended")
}
