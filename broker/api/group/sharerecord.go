package group

import (
	"bytes"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// This file encodes the values of Kafka's records for share groups. It also has storedTopics, the list of the partitions
// that have state at the share coordinators, which is the content of one of those records. A recordPart says which record
// is meant; see heartbeatrecord.go.

// encode appends the value of a record, without its version. For groupPart, m is nil. The other parts describe the member m:
// its subscription (memberPart), its target assignment (targetPart) and its current assignment (currentPart).
func (g *shareGroup) encode(b []byte, part recordPart, m *shareMember) []byte {
	switch part {
	case groupPart:
		b = kbin.AppendInt32(b, g.epoch)
		b = kbin.AppendInt64(b, g.metadataHash)
	case memberPart:
		b = kbin.AppendCompactNullableString(b, m.rack)
		b = kbin.AppendCompactString(b, m.clientID)
		b = kbin.AppendCompactString(b, m.clientHost)
		b = appendArray(b, m.topics, kbin.AppendCompactString)
		// The only tagged field is the member's rank, which is its place in the join order. An exclusive group uses the
		// rank to give every partition to its oldest member (exclusive.go).
		return appendMemberTags(b, nil, m.rank)
	case targetPart:
		b = appendAssignment(b, m.target)
	case currentPart:
		b = kbin.AppendInt32(b, m.epoch)
		b = kbin.AppendInt32(b, m.previousEpoch)
		b = kbin.AppendInt8(b, int8(m.state))
		b = appendAssignment(b, m.assigned)
	}
	return append(b, noTags)
}

// decode applies a value that encode has written. r is nil for the tombstone of a targetPart or currentPart.
func (g *shareGroup) decode(r *kbin.Reader, part recordPart, m *shareMember) {
	switch {
	case r == nil && part == targetPart:
		m.target = nil
		return
	case r == nil: // currentPart
		m.assigned = nil
		return
	case part == groupPart:
		g.epoch = r.Int32()
		g.metadataHash = r.Int64()
	case part == memberPart:
		m.rack = r.CompactNullableString()
		m.clientID, m.clientHost = r.CompactString(), r.CompactString()
		g.subscribe(m, sortedSet(readArray(r, (*kbin.Reader).CompactString)))
		m.rank = tagReader(kmsg.ReadTags(r), rankTag).Int64()
		return // the tagged fields have been read
	case part == targetPart:
		m.target = readAssignment(r)
	case part == currentPart:
		m.epoch, m.previousEpoch = r.Int32(), r.Int32()
		m.state = memberState(r.Int8())
		m.assigned = readAssignment(r)
	}
	kmsg.SkipTags(r)
}

// replay applies one record while the coordinator loads __consumer_offsets. For a share group, the record extraPart holds
// g.stored. All other records are handled as for any group with a heartbeat protocol.
func (g *shareGroup) replay(k recordKey, value []byte) error {
	if k.part != extraPart {
		return g.heartbeatGroup.replay(k, value)
	}
	g.stored = storedTopics{}
	if value == nil {
		return nil
	}
	return readValue(value, g.stored.decode)
}

// writeStored queues g.stored, as the ShareGroupStatePartitionMetadata record, for the group's next write. It first drops
// the deleted topics, and clears storedTopic.startMarks for the topics that are no longer mirrored.
func (g *shareGroup) writeStored() {
	im := g.image()
	g.stored.dropDeleted(im)
	for id, t := range g.stored {
		if !isCopy(im.TopicByID(id)) { // not mirrored
			t.startMarks = nil
		}
	}
	const noMemberID = "" // the record belongs to the whole group
	g.write(g.record(extraPart, noMemberID, g.stored.encode(newValue())))
}

// storedTopics lists the partitions for which a share group may have state. A partition is entered before its state is
// created and removed after its state is deleted, so that a failover cannot leave state that nothing refers to.
type storedTopics map[meta.ID]*storedTopic

// storedTopic is the entry of one topic in storedTopics.
type storedTopic struct {
	name string
	// initializing has the partitions whose state has been requested, and initialized those whose state is known to
	// exist. Both are sorted.
	initializing, initialized []int32
	// deleting is set once the deletion of all the partitions' state has begun.
	deleting bool
	// startMarks is kept only while the topic is mirrored, which means copied from another cluster. It says, by partition,
	// whether the mirror or a local client last set the group's start offset (copyshare.go).
	startMarks map[int32]startMark
}

// leadingInitialized returns how many partitions, from 0 on and without a gap, have state. t may be nil.
func (t *storedTopic) leadingInitialized() (n int32) {
	for t != nil && int(n) < len(t.initialized) && t.initialized[n] == n {
		n++
	}
	return n
}

// isInitialized reports whether a partition has state. t may be nil.
func (t *storedTopic) isInitialized(partition int32) bool {
	if t == nil {
		return false
	}
	_, found := slices.BinarySearch(t.initialized, partition)
	return found
}

// ensure returns the entry of a topic, creating it if necessary.
func (s storedTopics) ensure(id meta.ID, name string) *storedTopic {
	if s[id] == nil {
		s[id] = &storedTopic{name: name}
	}
	return s[id]
}

// markInitializing lists partitions as initializing, before their state is set. A partition that is already initialized stays so.
func (s storedTopics) markInitializing(topic *meta.Topic, partitions []int32) {
	t := s.ensure(topic.ID, topic.Name)
	t.deleting = false
	requested := sortedSet(append(t.initializing, partitions...))
	t.initializing = slices.DeleteFunc(requested, t.isInitialized)
}

// markInitialized records that partitions have state, and so are no longer initializing.
func (s storedTopics) markInitialized(id meta.ID, partitions []int32) {
	if t := s[id]; t != nil { // nil if the topic was deleted meanwhile
		t.initialized = sortedSet(append(t.initialized, partitions...))
		t.initializing = slices.DeleteFunc(t.initializing, t.isInitialized)
	}
}

// dropDeleted forgets the topics that no longer exist. The share coordinators delete their state without being asked.
func (s storedTopics) dropDeleted(im *meta.Image) {
	maps.DeleteFunc(s, func(id meta.ID, _ *storedTopic) bool { return im.TopicByID(id) == nil })
}

// maxStoredTopicBytes returns an upper bound on the bytes that a topic takes in the ShareGroupStatePartitionMetadata record.
func maxStoredTopicBytes(t *meta.Topic) int {
	// A topic can have an entry in two of the record's lists. Each entry has the name, and at most 24 bytes for the ID, the
	// lengths and the tag count. A partition is in only one of the lists, as an int32.
	n := 2*(24+len(t.Name)) + 4*len(t.Partitions)
	if isCopy(t) { // a mirrored topic also has start marks, in a tagged field with at most 16 bytes of framing
		n += 16 + startMarkBytes*len(t.Partitions)
	}
	return n
}

// freeBytes returns how many bytes are left for further topics in the ShareGroupStatePartitionMetadata record.
func (s storedTopics) freeBytes(im *meta.Image) int {
	// Leave space for the longest possible group ID in the key, and 32 bytes for the versions and the lengths.
	left := maxRecordBytes - maxStringBytes - 32
	for id := range s {
		if t := im.TopicByID(id); t != nil {
			left -= maxStoredTopicBytes(t)
		}
	}
	return left
}

// reserve reports whether the partitions of t fit into *bytesLeft, and if so subtracts their size from it. The caller
// initializes *bytesLeft with s.freeBytes. A topic that is already listed needs no further bytes.
func (s storedTopics) reserve(t *meta.Topic, bytesLeft *int) bool {
	need := 0
	if s[t.ID] == nil {
		need = maxStoredTopicBytes(t)
	}
	if need > *bytesLeft {
		return false
	}
	*bytesLeft -= need
	return true
}

// sortedIDs returns the IDs of the topics for which match is true, in ascending order.
func (s storedTopics) sortedIDs(match func(*storedTopic) bool) []meta.ID {
	ids := slices.DeleteFunc(slices.Collect(maps.Keys(s)), func(id meta.ID) bool { return !match(s[id]) })
	slices.SortFunc(ids, func(x, y meta.ID) int { return bytes.Compare(x[:], y[:]) })
	return ids
}

// encode appends three arrays of topics: those with initializing partitions, those with initialized partitions, and those
// that are being deleted. The start marks are a tagged field of the entries in the second array.
func (s storedTopics) encode(b []byte) []byte {
	appendTopic := func(b []byte, id meta.ID) []byte { return kbin.AppendCompactString(kbin.AppendUuid(b, id), s[id].name) }
	initializing := s.sortedIDs(func(t *storedTopic) bool { return len(t.initializing) > 0 })
	b = appendArray(b, initializing, func(b []byte, id meta.ID) []byte {
		b = appendArray(appendTopic(b, id), s[id].initializing, kbin.AppendInt32)
		return append(b, noTags)
	})
	initialized := s.sortedIDs(func(t *storedTopic) bool { return len(t.initialized) > 0 })
	b = appendArray(b, initialized, func(b []byte, id meta.ID) []byte {
		b = appendArray(appendTopic(b, id), s[id].initialized, kbin.AppendInt32)
		return s[id].appendMarks(b)
	})
	deleting := s.sortedIDs(func(t *storedTopic) bool { return t.deleting })
	b = appendArray(b, deleting, func(b []byte, id meta.ID) []byte {
		return append(appendTopic(b, id), noTags)
	})
	return append(b, noTags)
}

// decode adds the topics of a value that encode has written.
func (s storedTopics) decode(r *kbin.Reader) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		t := s.ensure(r.Uuid(), r.CompactString())
		t.initializing = sortedSet(readArray(r, (*kbin.Reader).Int32))
		t.readMarks(r) // consumes the entry's tagged fields, with or without marks
	}
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		t := s.ensure(r.Uuid(), r.CompactString())
		t.initialized = sortedSet(readArray(r, (*kbin.Reader).Int32))
		t.readMarks(r)
	}
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		s.ensure(r.Uuid(), r.CompactString()).deleting = true
		kmsg.SkipTags(r)
	}
	kmsg.SkipTags(r)
}
