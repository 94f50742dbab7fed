package meta

import "slices"

// maxRemovedTopics is how many deleted topics an image remembers.
const maxRemovedTopics = 10_000

// removedTopic is an element of an immutable list of deleted topics, newest first. Successive images share the list.
type removedTopic struct {
	id     ID
	name   string
	older  *removedTopic
	length int // of the list that begins here
}

// add returns the list with one more topic. The list is cut only at twice its limit, so that a deletion takes constant
// time on average.
func (r *removedTopic) add(id ID, name string) *removedTopic {
	if r == nil {
		return &removedTopic{id, name, nil, 1}
	}
	if r.length >= 2*maxRemovedTopics {
		kept := r.recent()
		r = nil
		for _, t := range kept {
			r = r.add(t.id, t.name)
		}
	}
	return &removedTopic{id, name, r, r.length + 1}
}

// recent returns the last maxRemovedTopics topics, oldest first.
func (r *removedTopic) recent() (list []*removedTopic) {
	for ; r != nil && len(list) < maxRemovedTopics; r = r.older {
		list = append(list, r)
	}
	slices.Reverse(list)
	return list
}

// Removed returns the names, by ID, of the last 10,000 topics that were deleted. A broker that was down during a
// deletion may remove the directories of these topics. The caller owns the map.
func (im *Image) Removed() map[ID]string {
	names := map[ID]string{}
	for _, t := range im.removed.recent() {
		if im.TopicByID(t.id) == nil {
			names[t.id] = t.name
		}
	}
	return names
}
