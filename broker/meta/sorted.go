package meta

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
)

// sortedTopics caches all topics of one image in name order. A commit only notes the names that it changes, and the
// first call of Topics merges them into the list of an earlier image. So a commit does not copy the list, and a client
// that polls all topics does not cause a sort after each commit.
type sortedTopics struct{ state atomic.Pointer[sortedState] }

// sortedState is a sorted list and the changes that it lacks. It is immutable.
type sortedState struct {
	list    []*Topic
	changed *changedNames // nil: list is up to date
}

// changedNames lists the names of the topics that one commit has changed, and links to the commits before it.
type changedNames struct {
	names []string
	older *changedNames
	total int // names here and in older
}

// Topics returns all topics in name order. The caller must not modify the slice.
func (im *Image) Topics() []*Topic {
	if im.sorted == nil {
		return nil // the image has never had a topic
	}
	var list []*Topic
	switch s := im.sorted.state.Load(); {
	case s == nil:
		list = sortedValues(&im.byName, func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
	case s.changed == nil:
		return s.list
	default:
		list = s.merge(im)
	}
	im.sorted.state.Store(&sortedState{list: list})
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
	if d.base.sorted == nil {
		return next
	}
	s := d.base.sorted.state.Load()
	if s == nil {
		return next
	}
	total := len(d.names)
	if s.changed != nil {
		total += s.changed.total
	}
	if total < len(s.list)/2 { // beyond that, merging is no faster than sorting
		next.state.Store(&sortedState{s.list, &changedNames{slices.Collect(maps.Keys(d.names)), s.changed, total}})
	}
	return next
}

// merge returns a copy of the list in which the changed topics are those of im.
func (s *sortedState) merge(im *Image) []*Topic {
	names := make([]string, 0, s.changed.total)
	for c := s.changed; c != nil; c = c.older {
		names = append(names, c.names...)
	}
	slices.Sort(names)
	list, out := s.list, make([]*Topic, 0, im.byName.size)
	for _, name := range slices.Compact(names) {
		i, found := slices.BinarySearchFunc(list, name, func(t *Topic, name string) int { return strings.Compare(t.Name, name) })
		out = append(out, list[:i]...)
		list = list[i:]
		if found {
			list = list[1:]
		}
		if t := im.Topic(name); t != nil {
			out = append(out, t)
		}
	}
	return append(out, list...)
}
