package streams

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Subtopology is a part of a topology whose operators run together in one task.
type Subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology

// CopartitionGroup names the inputs of a subtopology that are joined, and so need the same number of partitions.
type CopartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup

// Limits of a topology. They keep each of a group's records well below the size limit of a batch, and bound the time
// for which one group occupies its coordinator.
const (
	maxSubtopologies      = 1000
	maxSubtopologyIDBytes = 64
	maxTopicNames         = 10_000
	maxTasks              = 50_000
	maxInputPartitions    = 100_000 // the table of endpoints for interactive queries lists them all
)

// Topology is an application's topology as its members declare it. It is immutable.
//
// A subtopology reads source topics, which belong to the user, and repartition topics, which subtopologies write. It backs
// up its state stores in changelog topics.
type Topology struct {
	Epoch int32
	// Subtopologies is ordered by the length of the ID and then by the ID. Kafka Streams uses numbers as IDs, and those are
	// thus in numerical order.
	Subtopologies []Subtopology

	byID          map[string]*Subtopology
	readerByTopic map[string]string // the ID of the subtopology that reads each source topic and repartition topic
	topics        []string          // sorted; the topics that must exist before tasks are assigned
}

// NewTopology indexes a topology. It sorts subs in place and retains it. A topology from a client has to pass Validate
// before any other use.
func NewTopology(epoch int32, subs []Subtopology) *Topology {
	slices.SortFunc(subs, func(a, b Subtopology) int {
		return cmp.Or(len(a.SubtopologyID)-len(b.SubtopologyID), cmp.Compare(a.SubtopologyID, b.SubtopologyID))
	})
	t := &Topology{Epoch: epoch, Subtopologies: subs, byID: map[string]*Subtopology{}, readerByTopic: map[string]string{}}
	for i := range subs {
		s := &subs[i]
		t.byID[s.SubtopologyID] = s
		for _, topic := range inputsOf(s) {
			t.readerByTopic[topic] = s.SubtopologyID
		}
		for _, c := range s.StateChangelogTopics {
			t.topics = append(t.topics, c.Topic)
		}
	}
	// Add the input topics to the changelog topics, sort them, and drop the duplicates.
	all := slices.AppendSeq(t.topics, maps.Keys(t.readerByTopic))
	t.topics = slices.Compact(slices.Sorted(slices.Values(all)))
	return t
}

// inputsOf returns the source topics and the repartition topics that a subtopology reads.
func inputsOf(s *Subtopology) []string {
	topics := slices.Clone(s.SourceTopics)
	for _, r := range s.RepartitionSourceTopics {
		topics = append(topics, r.Topic)
	}
	return topics
}

// Topics returns the source, repartition and changelog topics, sorted. The caller must not modify the result.
func (t *Topology) Topics() []string { return t.topics }

// TaskOf returns the task that reads a partition, or false if the topology does not read the topic.
func (t *Topology) TaskOf(topic string, partition int32) (Task, bool) {
	id, ok := t.readerByTopic[topic]
	return Task{id, partition}, ok
}

// Validate returns an error, worded for the client, if the topology exceeds a limit or has a defect that does not depend on
// which topics exist.
func (t *Topology) Validate() error {
	switch {
	case t.Epoch < 0:
		return fmt.Errorf("the topology epoch %d is negative", t.Epoch)
	case len(t.Subtopologies) > maxSubtopologies:
		return fmt.Errorf("the topology has more than %d subtopologies", maxSubtopologies)
	case len(t.byID) < len(t.Subtopologies):
		return errors.New("two subtopologies have the same ID")
	case len(t.Names()) > maxTopicNames:
		return fmt.Errorf("the topology names more than %d topics", maxTopicNames)
	}
	for i := range t.Subtopologies {
		if err := validateSubtopology(&t.Subtopologies[i]); err != nil {
			return err
		}
	}
	// A repartition topic needs a declared partition count, or must inherit one from a source topic. Which topics get a
	// count does not depend on the sizes of the source topics, so assume one partition for each.
	sizes := t.sizeRepartitionTopics(func(string) int32 { return 1 })
	for _, s := range t.Subtopologies {
		for _, r := range s.RepartitionSourceTopics {
			if sizes[r.Topic] == 0 {
				return fmt.Errorf("repartition topic %s has no partition count, because no source topic leads to it", r.Topic)
			}
		}
	}
	return nil
}

func validateSubtopology(s *Subtopology) error {
	if len(s.SubtopologyID) > maxSubtopologyIDBytes {
		return fmt.Errorf("a subtopology ID is longer than %d bytes", maxSubtopologyIDBytes)
	}
	if len(s.SourceTopics)+len(s.RepartitionSourceTopics) == 0 {
		return fmt.Errorf("subtopology %s has no source topics", s.SubtopologyID)
	}
	for _, c := range s.StateChangelogTopics {
		if c.NumPartitions != 0 { // the count follows from the number of tasks
			return fmt.Errorf("changelog topic %s must not have a partition count, but has %d", c.Topic, c.NumPartitions)
		}
	}
	for _, r := range s.RepartitionSourceTopics {
		if r.NumPartitions < 0 {
			return fmt.Errorf("repartition topic %s has the partition count %d", r.Topic, r.NumPartitions)
		}
	}
	// A copartition group refers to topics by their indexes in the subtopology's lists.
	anyOutOfRange := func(indexes []int16, n int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
	}
	for _, g := range s.CopartitionGroups {
		if anyOutOfRange(g.SourceTopics, len(s.SourceTopics)) || anyOutOfRange(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
			return fmt.Errorf("a copartition group of subtopology %s refers to a topic that it does not read", s.SubtopologyID)
		}
	}
	return nil
}

// Names returns the name of every topic that the topology reads or writes, once for each mention.
func (t *Topology) Names() (names []string) {
	for i, s := range t.Subtopologies {
		names = append(names, inputsOf(&t.Subtopologies[i])...)
		names = append(names, s.RepartitionSinkTopics...)
		for _, c := range s.StateChangelogTopics {
			names = append(names, c.Topic)
		}
	}
	return names
}
