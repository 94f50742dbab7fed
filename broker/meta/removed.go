package meta

// maxRemovedTopics is how many deleted topics an image remembers.
const maxRemovedTopics = 10_000

// removedTopic is a topic that was deleted.
type removedTopic struct {
	id   ID
	name string
}

// Removed returns the names, by ID, of the last 10,000 topics that were deleted. A broker that was down during a
// deletion may remove the directories of these topics. The caller owns the map.
func (im *Image) Removed() map[ID]string {
	names := map[ID]string{}
	for _, t := range im.removed {
		if im.TopicByID(t.id) == nil {
			names[t.id] = t.name
		}
	}
	return names
}
