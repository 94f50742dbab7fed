package assign

// Range divides each topic into consecutive ranges, one for each subscriber. Topics with the same subscribers and
// partition count are divided alike, so a member can join their records by key. Static members keep their ranges across
// restarts. Range considers neither racks nor the current assignment.
func Range(members []Member, topics []Topic) []Assignment {
	g := newGroup(members, topics)
	for topic, subscribers := range g.subscribers() {
		next, count := int32(0), g.topics[topic].Partitions
		for i, m := range subscribers {
			// m gets the remaining partitions divided by the remaining subscribers, rounded up.
			left := int32(len(subscribers) - i)
			for end := next + (count-next+left-1)/left; next < end; next++ {
				m.assigned = append(m.assigned, partition{int32(topic), next})
			}
		}
	}
	return g.result()
}
