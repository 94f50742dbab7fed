package assign

import "slices"

// Share assigns the partitions of a share group, like Kafka's assignor "simple". If all members have the same
// subscription, it divides all partitions as one set, and otherwise each topic on its own. Within a set, every partition
// has the same number of members, the least that leaves no member idle, and the members' numbers of partitions differ by
// at most one. Members keep their current partitions where possible.
func Share(members []Member, topics []Topic) []Assignment {
	g := newGroup(members, topics)
	current := make([][]partition, len(members))
	for _, m := range g.members {
		current[m.input] = g.appendCurrent(nil, m)
	}
	if len(g.subscriptions) == 1 {
		g.divide(g.members, g.subscriptions[0], func(m *member) []partition { return current[m.input] })
		return g.result()
	}
	for topic, subscribers := range g.subscribers() {
		g.divide(subscribers, subscription{int32(topic)}, func(m *member) []partition {
			rest := current[m.input] // sorted, and the earlier topics have been cut off
			n := 0
			for n < len(rest) && rest[n].topic == int32(topic) {
				n++
			}
			current[m.input] = rest[n:]
			return rest[:n]
		})
	}
	return g.result()
}

// divide assigns the partitions of topics to members. It calls current once for each member.
func (g *group) divide(members []*member, topics subscription, current func(*member) []partition) {
	var all []partition
	for _, topic := range topics {
		for number := range g.topics[topic].Partitions {
			all = append(all, partition{topic, number})
		}
	}
	if len(all) == 0 || len(members) == 0 {
		return
	}
	sharing := (len(members) + len(all) - 1) / len(all)
	d := division{vacancies: make(map[partition]int, len(all)), open: all}
	for _, p := range all {
		d.vacancies[p] = sharing
	}
	shares := make([]share, len(members))
	for i, m := range members {
		shares[i].current = current(m)
	}
	quota, extra := sharing*len(all)/len(members), sharing*len(all)%len(members)
	// If partitions are shared, the quota is 1. A member's second partition must then not take the vacancy that another
	// member needs for its first, so the quotas are filled before any extra partition is kept.
	for i := range shares {
		d.keep(&shares[i], quota)
	}
	if sharing > 1 {
		d.fill(shares, quota, len(shares))
	}
	for i := range shares {
		if extra > 0 && d.keep(&shares[i], quota+1) {
			extra--
		}
	}
	d.fill(shares, quota, len(shares)*quota)
	d.fill(shares, quota+1, extra)
	for i, m := range members {
		m.assigned = append(m.assigned, shares[i].assigned...)
	}
}

// share is one member's part of a division.
type share struct{ current, assigned []partition }

// division holds the partitions that still need members.
type division struct {
	vacancies map[partition]int
	open      []partition // includes every partition with a vacancy
}

// keep assigns s its current partitions that have a vacancy, and reports whether s has reached the limit.
func (d *division) keep(s *share, limit int) bool {
	for ; len(s.current) > 0 && len(s.assigned) < limit; s.current = s.current[1:] {
		if p := s.current[0]; d.vacancies[p] > 0 {
			d.assign(s, p)
		}
	}
	return len(s.assigned) == limit
}

// fill assigns at most count vacancies to the shares that are below the limit.
func (d *division) fill(shares []share, limit, count int) {
	for i := range shares {
		for s := &shares[i]; len(s.assigned) < limit && count > 0; count-- {
			for d.vacancies[d.open[0]] == 0 {
				d.open = d.open[1:]
			}
			// A share can hold a partition with a vacancy only if partitions are shared, and then it has just one.
			next := slices.IndexFunc(d.open, func(p partition) bool {
				return d.vacancies[p] > 0 && (len(s.assigned) == 0 || s.assigned[0] != p)
			})
			if next < 0 {
				break
			}
			d.assign(s, d.open[next])
		}
	}
}

func (d *division) assign(s *share, p partition) {
	d.vacancies[p]--
	s.assigned = append(s.assigned, p)
}
