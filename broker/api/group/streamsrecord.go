package group

// This file encodes the values of Kafka's records for streams groups: StreamsGroupMetadataValue,
// StreamsGroupMemberMetadataValue, StreamsGroupTargetAssignmentMemberValue, StreamsGroupCurrentMemberAssignmentValue and
// StreamsGroupTopologyValue. In this package they are groupPart, memberPart, targetPart, currentPart and extraPart.
//
// The fields are in the order of Kafka's schemas, and in the flexible encoding: every struct ends with its tagged fields,
// which are written as the byte noTags if there are none. Each read function decodes what the append function of the
// same name writes. The read functions rely on Go evaluating the calls in an expression from left to right.

import (
	"maps"
	"slices"

	"millrace/broker/api/group/streams"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The tagged fields of the group's record, and the keys of the map in settingsTag.
const (
	validatedEpochTag = 0
	settingsTag       = 1

	standbyReplicasKey = "num.standby.replicas"
	rackAwareTagsKey   = "rack.aware.assignment.tags"
)

// streamsStateShift is added to a memberState in the records of streams groups, which number the states from 1.
const streamsStateShift = 1

// encode appends the value of a record, without its version. m is nil for groupPart.
func (g *streamsGroup) encode(b []byte, part recordPart, m *streamsMember) []byte {
	const withEpochs, withoutEpochs = true, false // whether active tasks are stored with the epoch in which m got them
	switch part {
	case groupPart:
		return g.appendGroup(b)
	case memberPart:
		b = kbin.AppendCompactNullableString(kbin.AppendCompactNullableString(b, m.instance), m.rack)
		b = kbin.AppendCompactString(kbin.AppendCompactString(b, m.clientID), m.clientHost)
		b = appendInstance(kbin.AppendInt32(b, m.rebalanceMs), m.Instance)
	case targetPart:
		b = appendTasks(b, m.Target, withoutEpochs)
	case currentPart:
		b = kbin.AppendInt32(kbin.AppendInt32(b, m.epoch), m.previousEpoch)
		b = kbin.AppendInt8(b, int8(m.state)+streamsStateShift)
		b = appendTasks(appendTasks(b, m.Assigned(), withEpochs), m.Revoking(), withEpochs)
	}
	return append(b, noTags)
}

// decode applies a value that encode has written. r is nil for the tombstone of a targetPart or currentPart.
func (g *streamsGroup) decode(r *kbin.Reader, part recordPart, m *streamsMember) {
	switch {
	case part == groupPart:
		g.readGroup(r)
		return
	case r == nil && part == targetPart:
		m.Target = nil
		return
	case r == nil: // currentPart
		g.holders.Set(&m.Member, nil, nil) // no assigned tasks, and none to give up
		return
	case part == memberPart:
		g.setInstance(m, r.CompactNullableString())
		m.rack = r.CompactNullableString()
		m.clientID, m.clientHost = r.CompactString(), r.CompactString()
		m.rebalanceMs = r.Int32()
		m.Instance = readInstance(r)
	case part == targetPart:
		m.Target = readTasks(r, 0) // the tasks of a target have no epochs
	case part == currentPart:
		m.epoch, m.previousEpoch = r.Int32(), r.Int32()
		m.state = memberState(r.Int8() - streamsStateShift)
		// The assigned tasks come first, and then those being revoked. A task without a stored epoch gets the member's
		// epoch, or 0 if that is negative because a static member has left for a restart.
		g.holders.Set(&m.Member, readTasks(r, max(m.epoch, 0)), readTasks(r, max(m.epoch, 0)))
	}
	kmsg.SkipTags(r)
}

// replay applies one record during a load. If the topology's record is a tombstone or is invalid, the group is left
// without a topology.
func (g *streamsGroup) replay(k recordKey, value []byte) error {
	if k.part != extraPart {
		return g.heartbeatGroup.replay(k, value)
	}
	g.setTopology(nil)
	if value == nil {
		return nil
	}
	var t *streams.Topology
	if err := readValue(value, func(r *kbin.Reader) { t = readTopology(r) }); err != nil {
		return err
	}
	if err := t.Validate(); err != nil {
		return err
	}
	g.setTopology(t)
	return nil
}

// appendGroup appends the group epoch and the metadata hash, followed by the validated epoch and the assignor's settings
// as tagged fields.
func (g *streamsGroup) appendGroup(b []byte) []byte {
	settings := map[string]string{standbyReplicasKey: g.settings.standbyReplicas}
	if g.settings.rackAwareTags != "" {
		settings[rackAwareTagsKey] = g.settings.rackAwareTags
	}
	field := appendStringMap(nil, settings)
	b = kbin.AppendInt64(kbin.AppendInt32(b, g.epoch), g.metadataHash)
	// The number of tagged fields comes first. Each field is then its tag, its length and its bytes.
	const tagCount, int32Bytes = 2, 4
	b = kbin.AppendInt32(append(b, tagCount, validatedEpochTag, int32Bytes), g.validatedEpoch)
	return append(kbin.AppendUvarint(append(b, settingsTag), uint32(len(field))), field...)
}

func (g *streamsGroup) readGroup(r *kbin.Reader) {
	g.epoch = r.Int32()
	g.metadataHash = r.Int64()
	tags := kmsg.ReadTags(r)
	settings := readStringMap(tagReader(tags, settingsTag))
	g.settings = assignorSettings{settings[standbyReplicasKey], settings[rackAwareTagsKey]}
	g.validatedEpoch = notValidated
	if field := tagReader(tags, validatedEpochTag); field.Src != nil {
		g.validatedEpoch = field.Int32()
	}
}

func appendInstance(b []byte, in streams.Instance) []byte {
	b = kbin.AppendCompactString(kbin.AppendInt32(b, in.TopologyEpoch), in.ProcessID)
	if e := in.Endpoint; e == nil {
		b = kbin.AppendInt8(b, -1) // a nullable struct begins with -1 if it is null, and otherwise with 1
	} else {
		b = append(kbin.AppendUint16(kbin.AppendCompactString(kbin.AppendInt8(b, 1), e.Host), e.Port), noTags)
	}
	return appendStringMap(b, in.Tags)
}

func readInstance(r *kbin.Reader) streams.Instance {
	in := streams.Instance{TopologyEpoch: r.Int32(), ProcessID: r.CompactString()}
	if r.Int8() >= 0 {
		in.Endpoint = &kmsg.Endpoint{Host: r.CompactString(), Port: r.Uint16()}
		kmsg.SkipTags(r)
	}
	in.Tags = readStringMap(r)
	return in
}

// appendKeyValue appends a pair of strings. kmsg.TopicInfoConfig serves for any such pair, not only for topic configs.
func appendKeyValue(b []byte, kv kmsg.TopicInfoConfig) []byte {
	return append(kbin.AppendCompactString(kbin.AppendCompactString(b, kv.Key), kv.Value), noTags)
}

func readKeyValue(r *kbin.Reader) kmsg.TopicInfoConfig {
	defer kmsg.SkipTags(r)
	return kmsg.TopicInfoConfig{Key: r.CompactString(), Value: r.CompactString()}
}

func appendStringMap(b []byte, m map[string]string) []byte {
	return appendArray(b, slices.Sorted(maps.Keys(m)), func(b []byte, key string) []byte {
		return appendKeyValue(b, kmsg.TopicInfoConfig{Key: key, Value: m[key]})
	})
}

func readStringMap(r *kbin.Reader) map[string]string {
	m := map[string]string{}
	for _, kv := range readArray(r, readKeyValue) {
		m[kv.Key] = kv.Value
	}
	return m
}

// appendTasks appends one array of tasks for each role: active, standby and warm-up. With withEpochs, each entry of the
// active tasks has a tagged field with the epoch in which the member got each task.
func appendTasks(b []byte, tasks streams.Tasks, withEpochs bool) []byte {
	for role := range streams.NumRoles {
		b = appendArray(b, tasks.List(role), func(b []byte, ids kmsg.TaskIDs) []byte {
			b = appendArray(kbin.AppendCompactString(b, ids.SubtopologyID), ids.Partitions, kbin.AppendInt32)
			if !withEpochs || role != streams.Active {
				return append(b, noTags)
			}
			return appendTag(b, appendArray(nil, ids.Partitions, func(b []byte, p int32) []byte {
				return kbin.AppendInt32(b, tasks[streams.Task{Subtopology: ids.SubtopologyID, Partition: p}].Epoch)
			}))
		})
	}
	return b
}

// readTasks reads what appendTasks has written. An active task without an epoch gets defaultEpoch.
func readTasks(r *kbin.Reader, defaultEpoch int32) streams.Tasks {
	tasks := streams.Tasks{}
	for role := range streams.NumRoles {
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			subtopology, partitions := r.CompactString(), readArray(r, (*kbin.Reader).Int32)
			epochs := readArray(readTag(r), (*kbin.Reader).Int32) // empty if the entry has no tagged field
			for i, p := range partitions {
				grant := streams.Grant{Role: role}
				if i < len(epochs) {
					grant.Epoch = epochs[i]
				} else if role == streams.Active {
					grant.Epoch = defaultEpoch
				}
				tasks[streams.Task{Subtopology: subtopology, Partition: p}] = grant
			}
		}
	}
	return tasks
}

func appendTopology(b []byte, t *streams.Topology) []byte {
	names := func(b []byte, names []string) []byte { return appendArray(b, names, kbin.AppendCompactString) }
	b = appendArray(kbin.AppendInt32(b, t.Epoch), t.Subtopologies, func(b []byte, s streams.Subtopology) []byte {
		b = names(names(kbin.AppendCompactString(b, s.SubtopologyID), s.SourceTopics), s.SourceTopicRegex)
		b = names(appendArray(b, s.StateChangelogTopics, appendTopicInfo), s.RepartitionSinkTopics)
		b = appendArray(b, s.RepartitionSourceTopics, appendTopicInfo)
		return append(appendArray(b, s.CopartitionGroups, appendCopartitionGroup), noTags)
	})
	return append(b, noTags)
}

func readTopology(r *kbin.Reader) *streams.Topology {
	defer kmsg.SkipTags(r)
	names := func() []string { return readArray(r, (*kbin.Reader).CompactString) }
	return streams.NewTopology(r.Int32(), readArray(r, func(r *kbin.Reader) streams.Subtopology {
		defer kmsg.SkipTags(r)
		return streams.Subtopology{
			SubtopologyID: r.CompactString(), SourceTopics: names(), SourceTopicRegex: names(),
			StateChangelogTopics: readArray(r, readTopicInfo), RepartitionSinkTopics: names(),
			RepartitionSourceTopics: readArray(r, readTopicInfo), CopartitionGroups: readArray(r, readCopartitionGroup),
		}
	}))
}

func appendTopicInfo(b []byte, t kmsg.TopicInfo) []byte {
	b = kbin.AppendInt16(kbin.AppendInt32(kbin.AppendCompactString(b, t.Topic), t.NumPartitions), t.ReplicationFactor)
	return append(appendArray(b, t.Configs, appendKeyValue), noTags)
}

func readTopicInfo(r *kbin.Reader) kmsg.TopicInfo {
	defer kmsg.SkipTags(r)
	return kmsg.TopicInfo{Topic: r.CompactString(), NumPartitions: r.Int32(), ReplicationFactor: r.Int16(), Configs: readArray(r, readKeyValue)}
}

func appendCopartitionGroup(b []byte, g streams.CopartitionGroup) []byte {
	for _, indexes := range [][]int16{g.SourceTopics, g.SourceTopicRegex, g.RepartitionSourceTopics} {
		b = appendArray(b, indexes, kbin.AppendInt16)
	}
	return append(b, noTags)
}

func readCopartitionGroup(r *kbin.Reader) streams.CopartitionGroup {
	defer kmsg.SkipTags(r)
	indexes := func() []int16 { return readArray(r, (*kbin.Reader).Int16) }
	return streams.CopartitionGroup{SourceTopics: indexes(), SourceTopicRegex: indexes(), RepartitionSourceTopics: indexes()}
}
