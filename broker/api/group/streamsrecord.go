package group

// This file encodes the values of Kafka's records for streams groups. A recordPart says which record is meant:
//
//	groupPart    StreamsGroupMetadataValue
//	memberPart   StreamsGroupMemberMetadataValue
//	targetPart   StreamsGroupTargetAssignmentMemberValue
//	currentPart  StreamsGroupCurrentMemberAssignmentValue
//	extraPart    StreamsGroupTopologyValue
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

// encode appends the value of a record, without its version. m is nil for groupPart. For extraPart, see appendTopology.
func (g *streamsGroup) encode(b []byte, part recordPart, m *streamsMember) []byte {
	const withEpochs, withoutEpochs = true, false // whether active tasks are stored with the epoch in which m got them
	switch part {
	case groupPart:
		return g.appendGroup(b)
	case memberPart:
		b = kbin.AppendCompactNullableString(b, m.instance)
		b = kbin.AppendCompactNullableString(b, m.rack)
		b = kbin.AppendCompactString(b, m.clientID)
		b = kbin.AppendCompactString(b, m.clientHost)
		b = kbin.AppendInt32(b, m.rebalanceMs)
		b = appendInstance(b, m.Instance)
	case targetPart:
		b = appendTasks(b, m.Target, withoutEpochs)
	case currentPart:
		b = kbin.AppendInt32(b, m.epoch)
		b = kbin.AppendInt32(b, m.previousEpoch)
		b = kbin.AppendInt8(b, int8(m.state)+streamsStateShift)
		b = appendTasks(b, m.Assigned(), withEpochs)
		b = appendTasks(b, m.Revoking(), withEpochs)
	}
	return append(b, noTags)
}

// decode applies a value that encode has written. r is nil for the tombstone of a targetPart or currentPart.
func (g *streamsGroup) decode(r *kbin.Reader, part recordPart, m *streamsMember) {
	if part == groupPart {
		g.readGroup(r)
		return
	}
	if r == nil {
		if part == targetPart {
			m.Target = nil
		} else {
			g.holders.Set(&m.Member, nil, nil) // no assigned tasks, and none to give up
		}
		return
	}
	switch part {
	case memberPart:
		g.setInstance(m, r.CompactNullableString()) // group.instance.id; not related to m.Instance
		m.rack = r.CompactNullableString()
		m.clientID, m.clientHost = r.CompactString(), r.CompactString()
		m.rebalanceMs = r.Int32()
		m.Instance = readInstance(r)
	case targetPart:
		m.Target = readTasks(r, 0) // the tasks of a target have no epochs
	case currentPart:
		m.epoch, m.previousEpoch = r.Int32(), r.Int32()
		m.state = memberState(r.Int8() - streamsStateShift)
		// A task without a stored epoch gets the member's epoch, or 0 if that is negative because a static member has left
		// for a restart.
		defaultEpoch := max(m.epoch, 0)
		assigned := readTasks(r, defaultEpoch)
		revoking := readTasks(r, defaultEpoch)
		g.holders.Set(&m.Member, assigned, revoking)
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

// appendGroup appends the group epoch and the metadata hash, followed by two tagged fields: the epoch of the topology if it has
// passed validation (otherwise notValidated), and the assignor's settings.
func (g *streamsGroup) appendGroup(b []byte) []byte {
	settings := map[string]string{standbyReplicasKey: g.settings.standbyReplicas}
	if g.settings.rackAwareTags != "" {
		settings[rackAwareTagsKey] = g.settings.rackAwareTags
	}
	encodedSettings := appendStringMap(nil, settings)
	b = kbin.AppendInt32(b, g.epoch)
	b = kbin.AppendInt64(b, g.metadataHash)

	// The number of tagged fields comes first. Each field is then its tag, its length and its bytes.
	const tagCount, int32Bytes = 2, 4
	b = append(b, tagCount)

	b = append(b, validatedEpochTag, int32Bytes)
	b = kbin.AppendInt32(b, g.validatedEpoch)

	b = append(b, settingsTag)
	b = kbin.AppendUvarint(b, uint32(len(encodedSettings)))
	return append(b, encodedSettings...)
}

func (g *streamsGroup) readGroup(r *kbin.Reader) {
	g.epoch = r.Int32()
	g.metadataHash = r.Int64()
	tags := kmsg.ReadTags(r)
	settings := readStringMap(tagReader(tags, settingsTag))
	g.settings = assignorSettings{settings[standbyReplicasKey], settings[rackAwareTagsKey]}
	g.validatedEpoch = notValidated
	if field := tagReader(tags, validatedEpochTag); field.Src != nil { // the field is present
		g.validatedEpoch = field.Int32()
	}
}

// appendInstance appends what a member has declared about its application instance.
func appendInstance(b []byte, in streams.Instance) []byte {
	const null, present = -1, 1 // the first byte of a nullable struct
	b = kbin.AppendInt32(b, in.TopologyEpoch)
	b = kbin.AppendCompactString(b, in.ProcessID)
	if e := in.Endpoint; e == nil {
		b = kbin.AppendInt8(b, null)
	} else {
		b = kbin.AppendInt8(b, present)
		b = kbin.AppendCompactString(b, e.Host)
		b = kbin.AppendUint16(b, e.Port)
		b = append(b, noTags)
	}
	return appendStringMap(b, in.Tags)
}

func readInstance(r *kbin.Reader) streams.Instance {
	in := streams.Instance{TopologyEpoch: r.Int32(), ProcessID: r.CompactString()}
	if r.Int8() >= 0 { // the endpoint is not null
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
			b = kbin.AppendCompactString(b, ids.SubtopologyID)
			b = appendArray(b, ids.Partitions, kbin.AppendInt32)
			if !withEpochs || role != streams.Active {
				return append(b, noTags)
			}
			epochs := appendArray(nil, ids.Partitions, func(b []byte, p int32) []byte {
				return kbin.AppendInt32(b, tasks[streams.Task{Subtopology: ids.SubtopologyID, Partition: p}].Epoch)
			})
			return appendTagZero(b, epochs)
		})
	}
	return b
}

// readTasks reads what appendTasks has written. An active task without an epoch gets defaultEpoch.
func readTasks(r *kbin.Reader, defaultEpoch int32) streams.Tasks {
	tasks := streams.Tasks{}
	for role := range streams.NumRoles {
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			subtopology := r.CompactString()
			partitions := readArray(r, (*kbin.Reader).Int32)
			epochs := readArray(readTagZero(r), (*kbin.Reader).Int32) // empty if the entry has no tagged field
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

// appendTopology appends the value of the extraPart record, without its version.
func appendTopology(b []byte, t *streams.Topology) []byte {
	b = kbin.AppendInt32(b, t.Epoch)
	b = appendArray(b, t.Subtopologies, func(b []byte, s streams.Subtopology) []byte {
		b = kbin.AppendCompactString(b, s.SubtopologyID)
		b = appendArray(b, s.SourceTopics, kbin.AppendCompactString)
		b = appendArray(b, s.SourceTopicRegex, kbin.AppendCompactString)
		b = appendArray(b, s.StateChangelogTopics, appendTopicInfo)
		b = appendArray(b, s.RepartitionSinkTopics, kbin.AppendCompactString)
		b = appendArray(b, s.RepartitionSourceTopics, appendTopicInfo)
		b = appendArray(b, s.CopartitionGroups, appendCopartitionGroup)
		return append(b, noTags)
	})
	return append(b, noTags)
}

func readTopology(r *kbin.Reader) *streams.Topology {
	defer kmsg.SkipTags(r)
	names := func() []string { return readArray(r, (*kbin.Reader).CompactString) }
	return streams.NewTopology(r.Int32(), readArray(r, func(r *kbin.Reader) streams.Subtopology {
		defer kmsg.SkipTags(r)
		return streams.Subtopology{
			SubtopologyID:           r.CompactString(),
			SourceTopics:            names(),
			SourceTopicRegex:        names(),
			StateChangelogTopics:    readArray(r, readTopicInfo),
			RepartitionSinkTopics:   names(),
			RepartitionSourceTopics: readArray(r, readTopicInfo),
			CopartitionGroups:       readArray(r, readCopartitionGroup),
		}
	}))
}

func appendTopicInfo(b []byte, t kmsg.TopicInfo) []byte {
	b = kbin.AppendCompactString(b, t.Topic)
	b = kbin.AppendInt32(b, t.NumPartitions)
	b = kbin.AppendInt16(b, t.ReplicationFactor)
	b = appendArray(b, t.Configs, appendKeyValue)
	return append(b, noTags)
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
