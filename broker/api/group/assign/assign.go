package assign

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
)

// TopicID is the ID of a topic.
type TopicID = [16]byte

// Topic describes a topic to which members may subscribe.
type Topic struct {
	ID         TopicID
	Partitions int32
	Racks      [][]string // the racks of each partition's replicas; may be nil
}

// Assignment holds the sorted partitions of each topic. No topic has an empty list.
type Assignment map[TopicID][]int32

// Equal reports whether a and other hold the same partitions.
func (a Assignment) Equal(other Assignment) bool { return maps.EqualFunc(a, other, slices.Equal) }

// Member describes a member of a group.
type Member struct {
	ID         string
	InstanceID string     // empty unless the member is static
	Rack       string     // empty if unknown
	Topics     []TopicID  // the subscription, in any order; unknown topics are ignored
	Current    Assignment // the previous target assignment
}

// Func is an assignor. It returns the assignment of members[i] at index i, and does not modify its arguments.
type Func func(members []Member, topics []Topic) []Assignment

// ByName holds the assignors of consumer groups, under the names that clients know.
var ByName = map[string]Func{"uniform": Uniform, "range": Range}

// group is an assignor's input in a canonical order, and the result so far. It refers to topics by their index.
type group struct {
	topics        []Topic           // sorted by ID
	members       []*member         // static members by instance ID, then the others by member ID
	subscriptions []subscription    // the distinct subscriptions of the members
	topicIndex    map[TopicID]int32 // the index of each topic in topics
}

// member is a Member together with the partitions that the assignor has given it so far.
type member struct {
	*Member
	inputIndex        int // the member's index in the assignor's argument members
	subscriptionIndex int // the index in group.subscriptions; equal for members with the same topics
	assigned          []partition

	// Only the assignor Uniform uses these fields.
	rack     rackSet // the member's rack as a bit set with one element, or 0
	position int     // the index in loadOrder, the list of the members by their number of partitions
}

// subscription is a sorted set of topics, as indexes in group.topics.
type subscription []int32

func (s subscription) has(topic int32) bool {
	_, found := slices.BinarySearch(s, topic)
	return found
}

// partition is a partition of the topic at index topic in group.topics.
type partition struct{ topic, number int32 }

// newGroup sorts an assignor's input, so that the result does not depend on the order of the arguments.
func newGroup(members []Member, topics []Topic) *group {
	g := &group{topics: slices.Clone(topics), members: make([]*member, len(members)), topicIndex: make(map[TopicID]int32, len(topics))}
	slices.SortFunc(g.topics, func(a, b Topic) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	for i, t := range g.topics {
		g.topicIndex[t.ID] = int32(i)
	}
	all := make([]member, len(members))
	for i := range members {
		all[i] = member{Member: &members[i], inputIndex: i}
		g.members[i] = &all[i]
	}
	slices.SortFunc(g.members, compareMembers)
	g.findSubscriptions()
	return g
}

// compareMembers orders static members by instance ID, which survives a restart of the client, unlike the member ID.
func compareMembers(a, b *member) int {
	switch {
	case a.InstanceID == b.InstanceID:
		return cmp.Compare(a.ID, b.ID)
	case a.InstanceID == "":
		return 1
	case b.InstanceID == "":
		return -1
	}
	return cmp.Compare(a.InstanceID, b.InstanceID)
}

// findSubscriptions collects the distinct subscriptions in g.subscriptions, and sets the subscription of each member.
func (g *group) findSubscriptions() {
	known := map[string]int{} // from an encoded subscription to its index in g.subscriptions
	var s subscription
	var key []byte
	for i, m := range g.members {
		// A shortcut for the usual case, in which all members send the same list.
		if i > 0 && slices.Equal(m.Topics, g.members[i-1].Topics) {
			m.subscriptionIndex = g.members[i-1].subscriptionIndex
			continue
		}
		s, key = s[:0], key[:0]
		for _, id := range m.Topics {
			if topic, ok := g.topicIndex[id]; ok {
				s = append(s, topic)
			}
		}
		slices.Sort(s)
		s = slices.Compact(s)
		for _, topic := range s {
			key = binary.AppendUvarint(key, uint64(topic))
		}
		var ok bool
		m.subscriptionIndex, ok = known[string(key)]
		if !ok {
			m.subscriptionIndex = len(g.subscriptions)
			known[string(key)] = m.subscriptionIndex
			g.subscriptions = append(g.subscriptions, slices.Clone(s))
		}
	}
}

func (g *group) subscribes(m *member, topic int32) bool {
	return g.subscriptions[m.subscriptionIndex].has(topic)
}

// subscribers returns the members that subscribe to each topic, in canonical order.
func (g *group) subscribers() [][]*member {
	byTopic := make([][]*member, len(g.topics))
	for _, m := range g.members {
		for _, topic := range g.subscriptions[m.subscriptionIndex] {
			byTopic[topic] = append(byTopic[topic], m)
		}
	}
	return byTopic
}

// appendCurrent appends to dst, in order, the current partitions of m that still exist and to whose topics m still
// subscribes.
func (g *group) appendCurrent(dst []partition, m *member) []partition {
	start := len(dst)
	for id, numbers := range m.Current {
		topic, ok := g.topicIndex[id]
		if !ok || !g.subscribes(m, topic) {
			continue
		}
		for _, n := range numbers {
			if n >= 0 && n < g.topics[topic].Partitions {
				dst = append(dst, partition{topic, n})
			}
		}
	}
	slices.SortFunc(dst[start:], comparePartitions)
	return dst
}

func comparePartitions(a, b partition) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.number, b.number))
}

// result returns the assignment of each member, in the order of the assignor's arguments.
func (g *group) result() []Assignment {
	out := make([]Assignment, len(g.members))
	for _, m := range g.members {
		slices.SortFunc(m.assigned, comparePartitions)
		// To save allocations, the lists of all topics are consecutive parts of numbers.
		a := Assignment{}
		numbers := make([]int32, len(m.assigned))
		start := 0 // where the list of the current topic begins
		for i, p := range m.assigned {
			numbers[i] = p.number
			end := i + 1
			lastOfTopic := end == len(m.assigned) || m.assigned[end].topic != p.topic
			if lastOfTopic {
				a[g.topics[p.topic].ID] = numbers[start:end:end]
				start = end
			}
		}
		out[m.inputIndex] = a
	}
	return out
}
