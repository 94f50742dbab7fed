package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// EndpointPartitions tells the members of an application where to send interactive queries.
type EndpointPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint

type topicPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition

// PartitionsAt returns the input partitions of the tasks of the member at an endpoint.
func (l *Layout) PartitionsAt(endpoint kmsg.Endpoint, tasks Tasks) EndpointPartitions {
	if l.Problem != nil { // the tasks are being revoked, and their inputs may exceed the limits
		return EndpointPartitions{UserEndpoint: endpoint}
	}
	e := EndpointPartitions{UserEndpoint: endpoint, ActivePartitions: l.inputs(tasks.List(Active))}
	for _, tp := range l.inputs(append(tasks.List(Standby), tasks.List(Warmup)...)) {
		e.StandbyPartitions = append(e.StandbyPartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition(tp))
	}
	return e
}

func (l *Layout) inputs(tasks []kmsg.TaskIDs) (inputs []topicPartitions) {
	for _, ids := range tasks {
		s := l.Topology.byID[ids.SubtopologyID]
		if s == nil {
			continue
		}
		for _, topic := range inputsOf(s) {
			tp := topicPartitions{Topic: topic}
			// The inputs of a subtopology may differ in size. Sharing the sorted list keeps many inputs cheap.
			n, _ := slices.BinarySearch(ids.Partitions, l.existing[topic])
			if n > 0 {
				tp.Partitions = ids.Partitions[:n:n]
				inputs = append(inputs, tp)
			}
		}
	}
	return inputs
}
