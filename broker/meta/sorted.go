package meta

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
)

// sortedTopics caches all topics of one image in name order. The list is built on first use. Each later image merges
// its changes into a copy of the list. Creating many topics in a row therefore needs no sorting, even while a client
// polls all topics.
type sortedTopics struct{ list atomic.Pointer[[]*Topic] }

// Topics returns all topics in name order. The caller must not modify the slice.
func (im *Image) Topics() []*Topic {
	if im.sorted == nil {
		return nil // the image has never had a topic
	}
	if list := im.sorted.list.Load(); list != nil {
		return *list
	}
	list := make([]*Topic, 0, im.byName.size)
	im.byName.each(func(_ string, t *Topic) { list = append(list, t) })
	slices.SortFunc(list, func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
	im.sorted.list.Store(&list)
	return list
}

// TopicsFrom returns the topics whose names do not sort before name, in name order. The caller must not modify the
// slice.
func (im *Image) TopicsFrom(name string) []*Topic {
	list := im.Topics()
	return list[sort.Search(len(list), func(i int) bool { return list[i].Name >= name }):]
}

// sortedAfter returns the sortedTopics of the image that follows base.
func (d *draft) sortedAfter() *sortedTopics {
	next := &sortedTopics{}
	if d.base.sorted != nil {
		if list := d.base.sorted.list.Load(); list != nil {
			merged := d.mergeInto(*list)
			next.list.Store(&merged)
		}
	}
	return next
}

// mergeInto returns a copy of list with the draft's changes applied.
func (d *draft) mergeInto(list []*Topic) []*Topic {
	out := make([]*Topic, 0, len(list)+len(d.names))
	for _, name := range slices.Sorted(maps.Keys(d.names)) {
		i, found := slices.BinarySearchFunc(list, name, func(t *Topic, name string) int { return strings.Compare(t.Name, name) })
		out = append(out, list[:i]...)
		if list = list[i:]; found {
			list = list[1:]
		}
		if dt := d.names[name]; dt != nil {
			out = append(out, dt.topic)
		}
	}
	return append(out, list...)
}
