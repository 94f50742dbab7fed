package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
)

// place assigns replicas to n new partitions, numbered from first. Leaders go round-robin over the brokers, and
// followers go to the brokers after the leader.
func place(brokers []meta.Node, first, n, replicas int) ([][]int32, *apiError) {
	if replicas > len(brokers) {
		return nil, errorf(kerr.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.",
			replicas, replicas, len(brokers))
	}
	out := make([][]int32, n)
	for i := range out {
		set := make([]int32, replicas)
		for j := range set {
			set[j] = brokers[(first+i+j)%len(brokers)].ID
		}
		out[i] = set
	}
	return out, nil
}

// checkAssignment validates the replicas that a client chose for one partition. want is the required number of
// replicas, or 0 for any number.
func checkAssignment(im *meta.Image, replicas []int32, want int) *apiError {
	if len(replicas) == 0 {
		return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	sorted := slices.Sorted(slices.Values(replicas))
	for i, id := range sorted {
		if !im.HasBroker(id) {
			return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
		if i > 0 && sorted[i-1] == id {
			return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes the broker %d more than once.", id)
		}
	}
	if want > 0 && len(replicas) != want {
		return errorf(kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes a partition with %d replica(s), but this is not consistent with previous partitions, which have %d replica(s).",
			len(replicas), want)
	}
	return nil
}

// Placer chooses the log dirs of this broker's new replicas.
type Placer interface {
	// Plan starts to place the new partitions of one commit on the given image. The returned function chooses the
	// directory.id for one partition. ok is false if no log dir can take the partition.
	Plan(im *meta.Image) func(topic string, partition int32) (dir meta.ID, ok bool)
}

// dirPlan chooses the log dirs for the new partitions of one commit. The zero dirPlan leaves them unassigned.
type dirPlan struct {
	node int32
	next func(topic string, partition int32) (meta.ID, bool)
}

func (c *Controller) planDirs(im *meta.Image) dirPlan {
	if c.placer == nil {
		return dirPlan{}
	}
	return dirPlan{im.NodeID, c.placer.Plan(im)}
}

// place chooses a log dir for each replica of the partitions numbered from first. Replicas on other brokers get the
// zero ID, because those brokers choose for themselves.
func (d dirPlan) place(topic string, first int, assignments [][]int32) ([][]meta.ID, *apiError) {
	if d.next == nil {
		return nil, nil
	}
	dirs := make([][]meta.ID, len(assignments))
	for i, replicas := range assignments {
		dirs[i] = make([]meta.ID, len(replicas))
		for j, broker := range replicas {
			if broker != d.node {
				continue
			}
			dir, ok := d.next(topic, int32(first+i))
			if !ok {
				return nil, errorf(kerr.InvalidReplicationFactor,
					"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.",
					len(replicas), len(replicas), len(replicas)-1)
			}
			dirs[i][j] = dir
		}
	}
	return dirs, nil
}

// partitionRecords returns the records that create partitions numbered from first. The first replica of each is the
// leader, and all replicas are in sync. If dirs is nil, the log dirs are unassigned.
func partitionRecords(topic meta.ID, first int, assignments [][]int32, dirs [][]meta.ID) []meta.Change {
	out := make([]meta.Change, len(assignments))
	for i, replicas := range assignments {
		r := &meta.PartitionRecord{
			Partition: int32(first + i), TopicID: topic, Replicas: replicas, ISR: replicas, Leader: replicas[0],
		}
		if dirs != nil {
			r.Directories = dirs[i]
		}
		out[i] = r
	}
	return out
}
