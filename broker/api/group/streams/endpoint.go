package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// EndpointPartitions tells the members of an application where to send interactive queries.
type EndpointPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint

type topicPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition

// PartitionsAt returns one member's entry in the table of endpoints: its endpoint, and the input partitions of its tasks.
// Warm-up tasks are listed as standby tasks.
func (l *Layout) PartitionsAt(endpoint kmsg.Endpoint, tasks Tasks) EndpointPartitions {
	if l.Problem != nil {
		// A layout with a Problem assigns no tasks, so the member is about to lose those that it has. Their partitions are
		// not listed, because such a layout may exceed maxInputPartitions, the limit that keeps the table small.
		return EndpointPartitions{UserEndpoint: endpoint}
	}
	e := EndpointPartitions{UserEndpoint: endpoint, ActivePartitions: l.inputs(tasks.List(Active))}
	for _, tp := range l.inputs(append(tasks.List(Standby), tasks.List(Warmup)...)) {
		e.StandbyPartitions = append(e.StandbyPartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition(tp))
	}
	return e
}

// inputs returns the partitions that the tasks read. The partition numbers in tasks must be sorted.
func (l *Layout) inputs(tasks []kmsg.TaskIDs) (inputs []topicPartitions) {
	for _, ids := range tasks {
		s := l.Topology.byID[ids.SubtopologyID]
		if s == nil {
			continue
		}
		for _, topic := range inputsOf(s) {
			tp := topicPartitions{Topic: topic}
			// A topic may have fewer partitions than its subtopology has tasks, so keep only the numbers below the topic's
			// partition count. Each topic gets a prefix of ids.Partitions and not a copy, because there may be many topics.
			partitionCount := l.existingPartitions[topic]
			n, _ := slices.BinarySearch(ids.Partitions, partitionCount)
			if n > 0 {
				tp.Partitions = ids.Partitions[:n:n]
				inputs = append(inputs, tp)
			}
		}
	}
	return inputs
}
