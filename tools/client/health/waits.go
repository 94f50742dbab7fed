package health

import (
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/metrics/condition"
	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/display"
)

// moveWaits returns why the reassignment of a partition makes no progress. It returns "" if there is no reassignment, or
// if nothing is known to hold it up.
func (o *observation) moveWaits(topic string, p kmsg.MetadataResponseTopicPartition) string {
	id := balance.PartitionID{Topic: topic, Index: p.Partition}
	move, ok := o.moves[id]
	if !ok {
		return ""
	}
	if p.Leader < 0 {
		return "the partition has no leader to copy from; start its replicas"
	}
	var copying, outOfSync []int32 // of the replicas that the partition will have
	for _, replica := range move.Replicas {
		switch {
		case slices.Contains(p.ISR, replica) || slices.Contains(move.RemovingReplicas, replica):
		case slices.Contains(move.AddingReplicas, replica):
			copying = append(copying, replica)
		default:
			outOfSync = append(outOfSync, replica)
		}
	}
	if len(copying) == 0 && len(outOfSync) > 0 {
		return fmt.Sprintf("the replica on broker %d is out of sync, so the move would leave too few in-sync replicas; start or repair that broker", outOfSync[0])
	}
	for _, target := range copying {
		reason := o.obstacleOn(target, id, condition.DirStalled, condition.DirFull, condition.DirOffline, condition.ReplicaOffline)
		if reason != "" {
			return reason
		}
	}
	if len(copying) == 0 {
		return ""
	}
	return o.obstacleOn(p.Leader, id, condition.ReplicaCorrupt, condition.DirStalled)
}

// obstacleOn returns why a broker cannot take part in the move of a partition, or "". Of its conditions about the
// partition or a log dir, those of the given kinds count, and so does any that makes it unready.
func (o *observation) obstacleOn(broker int32, id balance.PartitionID, kinds ...condition.Kind) string {
	if !o.answered(broker) {
		return fmt.Sprintf("broker %d is down; start it", broker)
	}
	for _, c := range o.conditionsOf(broker) {
		if c.Severity == condition.Unready || slices.Contains(kinds, c.Kind) && (c.Topic == "" || c.Subject == id.String()) {
			return fmt.Sprintf("on broker %d, %s", broker, c.Message)
		}
	}
	return ""
}

// listedWaits is the number of moves that Report.Waits names. Report.Attention has all reassignments.
const listedWaits = 5

func (h *Report) addWaits(o *observation) {
	var waits []string
	for _, p := range h.Attention {
		if p.Waits != "" {
			waits = append(waits, fmt.Sprintf("the move of %s-%d is waiting: %s", p.Topic, p.Partition, p.Waits))
		}
	}
	for _, b := range o.cluster.Brokers {
		for id := range LogsIn(o.brokers[b.NodeID].dirs, true) {
			reason := o.obstacleOn(b.NodeID, id, condition.ReplicaCorrupt, condition.DirFull)
			if reason != "" {
				waits = append(waits, fmt.Sprintf("the move of %s to another log dir is waiting: %s", id, reason))
			}
		}
	}
	h.Waits = append(h.Waits, waits[:min(len(waits), listedWaits)]...)
	if len(waits) > listedWaits {
		h.Waits = append(h.Waits, "and "+display.Plural(len(waits)-listedWaits, "more waiting move"))
	}
}

// LogsIn yields the current or the future logs of a broker, each with its log dir.
func LogsIn(dirs []kmsg.DescribeLogDirsResponseDir, future bool) iter.Seq2[balance.PartitionID, string] {
	return func(yield func(balance.PartitionID, string) bool) {
		for _, d := range dirs {
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					if p.IsFuture == future && !yield(balance.PartitionID{Topic: t.Topic, Index: p.Partition}, d.Dir) {
						return
					}
				}
			}
		}
	}
}
