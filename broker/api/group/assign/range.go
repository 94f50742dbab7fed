package assign

// Range divides each topic into consecutive ranges, one for each subscriber. Topics with the same subscribers and
// partition count are divided alike, so a member can join their records by key. Static members keep their ranges across
// restarts, because they are ordered by instance ID. Range considers neither racks nor the current assignment.
func Range(members []Member, topics []Topic) []Assignment {
	g := newGroup(members, topics)
	for topic, subscribers := range g.subscribers() {
		next := int32(0) // the first partition that is not assigned yet
		for i, m := range subscribers {
			// m gets the remaining partitions divided by the remaining subscribers, rounded up.
			partitionsLeft := g.topics[topic].Partitions - next
			subscribersLeft := int32(len(subscribers) - i)
			share := (partitionsLeft + subscribersLeft - 1) / subscribersLeft
			for end := next + share; next < end; next++ {
				m.assigned = append(m.assigned, partition{int32(topic), next})
			}
		}
	}
	return g.result()
}
