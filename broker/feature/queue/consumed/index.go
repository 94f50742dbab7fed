package consumed

import "millrace/broker/api/group"

// index finds the partitions to wake. The groups of a partition must not change while it is in the index.
type index struct {
	byMove  partitionSets[group.MoveKey]
	byGroup partitionSets[string]
}

func newIndex() index {
	return index{byMove: partitionSets[group.MoveKey]{}, byGroup: partitionSets[string]{}}
}

func (x *index) add(p *partition) {
	for _, g := range p.settings.groups {
		x.byMove.add(group.MoveKeyOf(g.name, p.Topic), p)
		x.byGroup.add(g.name, p)
	}
}

func (x *index) remove(p *partition) {
	for _, g := range p.settings.groups {
		x.byMove.remove(group.MoveKeyOf(g.name, p.Topic), p)
		x.byGroup.remove(g.name, p)
	}
}

// partitionSets has no entry for an empty set.
type partitionSets[K comparable] map[K]map[*partition]bool

func (s partitionSets[K]) add(key K, p *partition) {
	if s[key] == nil {
		s[key] = map[*partition]bool{}
	}
	s[key][p] = true
}

func (s partitionSets[K]) remove(key K, p *partition) {
	delete(s[key], p)
	if len(s[key]) == 0 {
		delete(s, key)
	}
}
