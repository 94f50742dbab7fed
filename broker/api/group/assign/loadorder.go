package assign

import (
	"cmp"
	"slices"
	"sort"
)

// loadOrder holds members in ascending order of their load, which is their number of partitions. The Uniform assignor finds
// the least and the most loaded members with it. member.position is a member's index in the slice. A load changes by one at a
// time, so one swap keeps the order.
type loadOrder []*member

func (m *member) load() int { return len(m.assigned) }

func newLoadOrder(members []*member) loadOrder {
	o := slices.Clone(members)
	slices.SortStableFunc(o, func(a, b *member) int { return cmp.Compare(a.load(), b.load()) })
	for i, m := range o {
		m.position = i
	}
	return o
}

// add assigns p to m. It first makes m the last of the members with its load, which keeps the order.
func (o loadOrder) add(m *member, p partition) {
	lastWithSameLoad := o[o.firstWithAtLeast(m.load()+1)-1]
	o.swap(m, lastWithSameLoad)
	m.assigned = append(m.assigned, p)
}

// remove takes m.assigned[i] from m and returns it. It first makes m the first of the members with its load, which keeps
// the order.
func (o loadOrder) remove(m *member, i int) partition {
	firstWithSameLoad := o[o.firstWithAtLeast(m.load())]
	o.swap(m, firstWithSameLoad)
	p := m.assigned[i]
	m.assigned = slices.Delete(m.assigned, i, i+1)
	return p
}

// firstWithAtLeast returns the position of the first member that has at least the given load.
func (o loadOrder) firstWithAtLeast(load int) int {
	return sort.Search(len(o), func(i int) bool { return o[i].load() >= load })
}

func (o loadOrder) swap(a, b *member) {
	a.position, b.position = b.position, a.position
	o[a.position], o[b.position] = a, b
}
