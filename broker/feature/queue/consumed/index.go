package consumed

import "millrace/broker/api/group"

// index finds the partitions to wake. The groups of a partition must not change while it is in the index.
// It has no entry for an empty set.
type index map[group.MoveKey]map[*partition]bool

func (x index) add(p *partition) {
	for _, g := range p.settings.groups {
		key := group.MoveKeyOf(g.name, p.Topic)
		if x[key] == nil {
			x[key] = map[*partition]bool{}
		}
		x[key][p] = true
	}
}

func (x index) remove(p *partition) {
	for _, g := range p.settings.groups {
		key := group.MoveKeyOf(g.name, p.Topic)
		delete(x[key], p)
		if len(x[key]) == 0 {
			delete(x, key)
		}
	}
}
