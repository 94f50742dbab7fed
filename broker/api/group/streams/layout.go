package streams

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A topology has three kinds of topics. Source topics belong to the user, and must exist. The other two kinds are internal,
// and the broker creates them: a repartition topic carries records from one subtopology to another, and a changelog topic
// backs up a state store. This file derives the partition counts of the internal topics from those of the source topics.

// Layout is a topology applied to the topics that exist: the number of tasks of each subtopology and the partition
// count of each internal topic, or the reason why the application cannot run. Kafka calls it a configured topology.
// It is immutable.
type Layout struct {
	Topology *Topology
	// Problem is nil if tasks can be assigned.
	Problem *Status
	// Missing holds the internal topics to create, sorted. It is empty unless Problem is MissingInternalTopics.
	Missing []kmsg.CreateTopicsRequestTopic

	existingPartitions map[string]int32 // partition counts of the topology's topics that exist
	plannedPartitions  map[string]int32 // partition counts that the internal topics must have
	taskCounts         map[string]int32 // the number of tasks of each subtopology; nil if there is a Problem
}

// Configure applies the topology to the existing topics. partitionCount returns false for a topic that does not exist.
func (t *Topology) Configure(partitionCount func(topic string) (int32, bool)) *Layout {
	l := &Layout{Topology: t, existingPartitions: map[string]int32{}}
	for _, topic := range t.topics {
		if n, ok := partitionCount(topic); ok {
			l.existingPartitions[topic] = n
		}
	}
	l.Problem = l.configure()
	return l
}

// Outdated reports whether Configure would return a different layout now.
func (l *Layout) Outdated(partitionCount func(topic string) (int32, bool)) bool {
	return slices.ContainsFunc(l.Topology.topics, func(topic string) bool {
		n, _ := partitionCount(topic) // 0 for a missing topic, as in l.existingPartitions
		return n != l.existingPartitions[topic]
	})
}

// configure fills in the layout from l.existingPartitions, and returns the first problem that it finds, or nil.
func (l *Layout) configure() *Status {
	subs := l.Topology.Subtopologies
	if missing := l.missingSourceTopics(); len(missing) > 0 {
		return NewStatus(MissingSourceTopics, "Source topics %s are missing.", summarize(missing))
	}
	// Plan the repartition topics, and then adjust those that are joined with other topics.
	l.plannedPartitions = l.Topology.sizeRepartitionTopics(l.partitionCountOf)
	for i := range subs {
		for _, group := range subs[i].CopartitionGroups {
			if problem := l.copartition(&subs[i], group); problem != nil {
				return problem
			}
		}
	}
	// A subtopology has as many tasks as its largest input has partitions. Its changelog topics get one partition for each
	// task.
	tasks := map[string]int32{}
	var totalTasks, inputPartitions int64
	for i, s := range subs {
		var n int32
		for _, topic := range inputsOf(&subs[i]) {
			n = max(n, l.partitionCountOf(topic))
			inputPartitions += int64(l.partitionCountOf(topic))
		}
		for _, c := range s.StateChangelogTopics {
			l.plannedPartitions[c.Topic] = n
		}
		tasks[s.SubtopologyID] = n
		totalTasks += int64(n)
	}
	if totalTasks > maxTasks {
		return NewStatus(IncorrectlyPartitionedTopics, "The topology has %d tasks, and the limit is %d.", totalTasks, maxTasks)
	}
	if inputPartitions > maxInputPartitions {
		return NewStatus(IncorrectlyPartitionedTopics, "The topology reads %d partitions, and the limit is %d.", inputPartitions, maxInputPartitions)
	}
	if problem := l.checkInternalTopics(); problem != nil {
		return problem
	}
	l.taskCounts = tasks
	return nil
}

// partitionCountOf returns the partition count that a topic has, or else the one that it will have.
func (l *Layout) partitionCountOf(topic string) int32 {
	return cmp.Or(l.existingPartitions[topic], l.plannedPartitions[topic])
}

// missingSourceTopics returns the source topics that do not exist, sorted.
func (l *Layout) missingSourceTopics() []string {
	var missing []string
	for _, s := range l.Topology.Subtopologies {
		for _, topic := range s.SourceTopics {
			if l.existingPartitions[topic] == 0 {
				missing = append(missing, topic)
			}
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

// sizeRepartitionTopics returns the partition counts of the repartition topics. If the topology declares no count for
// a topic, the topic gets as many partitions as the largest input of the first subtopology that writes it. Inputs whose count is
// still unknown are ignored, which lets a topology have loops. A topic whose count cannot be derived from any input is absent
// from the result.
func (t *Topology) sizeRepartitionTopics(sourcePartitions func(topic string) int32) map[string]int32 {
	sizes := map[string]int32{}
	for _, s := range t.Subtopologies {
		for _, r := range s.RepartitionSourceTopics {
			if r.NumPartitions > 0 {
				sizes[r.Topic] = r.NumPartitions
			}
		}
	}
	// sizeSinks sizes the repartition topics that s writes. It reports false if no input of s has a known count yet.
	sizeSinks := func(s Subtopology) bool {
		var n int32
		for _, topic := range s.SourceTopics {
			n = max(n, sourcePartitions(topic))
		}
		for _, r := range s.RepartitionSourceTopics {
			n = max(n, sizes[r.Topic])
		}
		if n == 0 {
			return false
		}
		for _, sink := range s.RepartitionSinkTopics {
			sizes[sink] = cmp.Or(sizes[sink], n)
		}
		return true
	}
	// Sizing one subtopology's sinks can give another its first known input. Repeat until a pass sizes no further one.
	waiting := slices.Clone(t.Subtopologies)
	for {
		before := len(waiting)
		waiting = slices.DeleteFunc(waiting, sizeSinks) // sizes what it can, and keeps the other subtopologies
		if len(waiting) == before {
			return sizes
		}
	}
}

// copartition gives one partition count to the topics of a copartition group, which are joined by key. A topic's count is
// fixed if it is a source topic, or a repartition topic for which the topology declares a count.
//
//   - If the fixed counts differ, copartition returns a problem.
//   - If they agree, the other topics get that count.
//   - If no count is fixed, all topics get the largest count in the group.
//
// The group refers to topics by their indexes in s.
func (l *Layout) copartition(s *Subtopology, group CopartitionGroup) *Status {
	fixed := map[string]int32{}
	for _, i := range group.SourceTopics {
		fixed[s.SourceTopics[i]] = l.partitionCountOf(s.SourceTopics[i])
	}
	var n int32 // the count that the repartition topics get; at first the largest among them
	for _, i := range group.RepartitionSourceTopics {
		r := s.RepartitionSourceTopics[i]
		n = max(n, l.partitionCountOf(r.Topic))
		if r.NumPartitions > 0 {
			fixed[r.Topic] = r.NumPartitions
		}
	}
	switch counts := slices.Compact(slices.Sorted(maps.Values(fixed))); len(counts) {
	case 0: // no count is fixed, so n remains the largest count
	case 1: // the fixed counts agree
		n = counts[0]
	default:
		var each []string
		for _, topic := range slices.Sorted(maps.Keys(fixed)) {
			each = append(each, fmt.Sprintf("%s=%d", topic, fixed[topic]))
		}
		return NewStatus(IncorrectlyPartitionedTopics, "These topics must have the same number of partitions: %s.", summarize(each))
	}
	for _, i := range group.RepartitionSourceTopics {
		l.plannedPartitions[s.RepartitionSourceTopics[i].Topic] = n
	}
	return nil
}

// checkInternalTopics returns a problem if an internal topic has other than its planned partition count, or does not exist.
// In the second case it also fills Missing.
func (l *Layout) checkInternalTopics() *Status {
	missing := map[string]kmsg.TopicInfo{}
	for _, s := range l.Topology.Subtopologies {
		for _, info := range l.withPlannedCounts(slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics)) {
			switch n, exists := l.existingPartitions[info.Topic]; {
			case !exists:
				missing[info.Topic] = info
			case n != info.NumPartitions:
				return NewStatus(IncorrectlyPartitionedTopics, "Topic %s has %d partitions, but the topology needs %d.", info.Topic, n, info.NumPartitions)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(missing))
	for _, name := range names {
		l.Missing = append(l.Missing, createTopicsEntry(missing[name]))
	}
	return NewStatus(MissingInternalTopics, "Internal topics are missing: %s", summarize(names))
}

// Denied returns nil if a member may create every topic in Missing. Otherwise it returns the Problem, with the
// forbidden topics appended in the same words as Kafka uses.
func (l *Layout) Denied(mayCreate func(topic string) bool) *Status {
	var denied []string
	for _, t := range l.Missing {
		if !mayCreate(t.Topic) {
			denied = append(denied, t.Topic)
		}
	}
	if len(denied) == 0 {
		return nil
	}
	return NewStatus(MissingInternalTopics, "%s; Unauthorized to CREATE on topics %s.", l.Problem.StatusDetail, summarize(denied))
}

// withPlannedCounts returns a copy of topics that has the planned partition counts.
func (l *Layout) withPlannedCounts(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
	topics = slices.Clone(topics)
	for i := range topics {
		topics[i].NumPartitions = l.plannedPartitions[topics[i].Topic]
	}
	return topics
}

// createTopicsEntry returns the entry of a CreateTopics request for an internal topic. If the topology gives no replication
// factor, -1 selects the broker's default.
func createTopicsEntry(info kmsg.TopicInfo) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{
		Topic: info.Topic, NumPartitions: info.NumPartitions, ReplicationFactor: cmp.Or(info.ReplicationFactor, -1),
	}
	for _, c := range info.Configs {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
	}
	return t
}

// summarize lists the first few topics, because a status is repeated in every heartbeat response.
func summarize(topics []string) string {
	const shown = 3
	if len(topics) <= shown {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(topics[:shown], ", "), len(topics)-shown)
}

// CheckOwned returns an error, worded for the client, if a member reports a task that the application does not have. owned
// holds the tasks in the member's heartbeat. A task that the member was given is always accepted, because its topic may
// since have been replaced by one with fewer partitions.
func (l *Layout) CheckOwned(m *Member, owned Lists) error {
	if l.Problem != nil { // the numbers of tasks are not known
		return nil
	}
	for t, role := range owned.all {
		if m.assigned.has(t, role) || m.revoking.has(t, role) {
			continue
		}
		if n := l.taskCounts[t.Subtopology]; t.Partition < 0 || t.Partition >= n {
			return fmt.Errorf("task %d of subtopology %.64q does not exist: the subtopology has %d tasks", t.Partition, t.Subtopology, n)
		}
	}
	return nil
}

// Describe returns the topology as StreamsGroupDescribe shows it. Internal topics have their actual partition counts
// unless there is a Problem.
func (l *Layout) Describe() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	describe := func(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
		if l.Problem == nil {
			topics = l.withPlannedCounts(topics)
		}
		return slices.SortedFunc(slices.Values(topics), func(a, b kmsg.TopicInfo) int { return cmp.Compare(a.Topic, b.Topic) })
	}
	subs := []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{}
	for _, id := range slices.Sorted(maps.Keys(l.Topology.byID)) {
		s := l.Topology.byID[id]
		subs = append(subs, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID:           id,
			SourceTopics:            slices.Sorted(slices.Values(s.SourceTopics)),
			RepartitionSinkTopics:   slices.Sorted(slices.Values(s.RepartitionSinkTopics)),
			StateChangelogTopics:    describe(s.StateChangelogTopics),
			RepartitionSourceTopics: describe(s.RepartitionSourceTopics),
		})
	}
	return &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: l.Topology.Epoch, Subtopologies: subs}
}
