package assign

import "slices"

// Share assigns the partitions of a share group, like Kafka's assignor "simple". If all members have the same subscription,
// it divides the partitions of all topics as one set. Otherwise each topic is a set of its own. Within a set:
//
//   - Every partition has the same number of members, which is the lowest number that leaves no member idle.
//   - The members' numbers of partitions differ by at most one.
//   - Members keep their current partitions where possible.
func Share(members []Member, topics []Topic) []Assignment {
	g := newGroup(members, topics)
	current := make([][]partition, len(members))
	for _, m := range g.members {
		current[m.inputIndex] = g.appendCurrent(nil, m)
	}
	if len(g.subscriptions) == 1 {
		g.divide(g.members, g.subscriptions[0], func(m *member) []partition { return current[m.inputIndex] })
		return g.result()
	}
	for topic, subscribers := range g.subscribers() {
		// cutTopic removes this topic's partitions from the member's current ones, and returns them. They are at the
		// front, because the list is sorted by topic and the earlier topics have been removed.
		cutTopic := func(m *member) []partition {
			rest := current[m.inputIndex]
			n := 0
			for n < len(rest) && rest[n].topic == int32(topic) {
				n++
			}
			current[m.inputIndex] = rest[n:]
			return rest[:n]
		}
		g.divide(subscribers, subscription{int32(topic)}, cutTopic)
	}
	return g.result()
}

// divide assigns one set of partitions, those of topics, to members. current returns the partitions of the set that a
// member has now, and is called once for each member.
//
// Each partition begins with one vacancy for each member that it needs. The vacancies are divided evenly: every member gets
// quota of them, and extras members get one more. For example:
//
//	members  partitions  members per partition  vacancies  quota  extras
//	3        7           1                      7          2      1
//	5        3           2                      6          1      1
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
	membersPerPartition := (len(members) + len(all) - 1) / len(all) // 1, unless there are more members than partitions
	d := division{vacancies: make(map[partition]int, len(all)), candidates: all}
	for _, p := range all {
		d.vacancies[p] = membersPerPartition
	}
	shares := make([]memberShare, len(members))
	for i, m := range members {
		shares[i].current = current(m)
	}
	total := membersPerPartition * len(all)
	quota, extras := total/len(members), total%len(members)
	upToQuota := quota * len(members) // enough vacancies to bring every member up to the quota

	// 1. Members keep current partitions up to the quota.
	for i := range shares {
		d.keep(&shares[i], quota)
	}
	// 2. If partitions have several members, the quota is 1, and every member gets its first partition now. Otherwise a member
	// that keeps a second partition in step 3 could take the vacancy that another member needs for its first.
	if membersPerPartition > 1 {
		d.fill(shares, quota, upToQuota)
	}
	// 3. The extra partitions go first to members that can keep a current one.
	for i := range shares {
		if extras > 0 && d.keep(&shares[i], quota+1) {
			extras--
		}
	}
	// 4. Give out the remaining vacancies: first up to the quota, and then as extra partitions.
	d.fill(shares, quota, upToQuota)
	d.fill(shares, quota+1, extras)
	for i, m := range members {
		m.assigned = append(m.assigned, shares[i].assigned...)
	}
}

// memberShare is one member's part of a division. current holds the member's current partitions that keep has not tried yet.
type memberShare struct{ current, assigned []partition }

// division holds the partitions that still need members.
type division struct {
	vacancies  map[partition]int // how many more members each partition needs
	candidates []partition       // every partition with a vacancy, and possibly some without
}

// keep assigns to s those of its current partitions that have a vacancy, until s has limit partitions. It reports whether s
// has that many.
func (d *division) keep(s *memberShare, limit int) bool {
	for ; len(s.current) > 0 && len(s.assigned) < limit; s.current = s.current[1:] {
		if p := s.current[0]; d.vacancies[p] > 0 {
			d.assign(s, p)
		}
	}
	return len(s.assigned) == limit
}

// fill assigns vacancies to the shares that have fewer than limit partitions. It assigns at most count vacancies in all.
func (d *division) fill(shares []memberShare, limit, count int) {
	for i := range shares {
		s := &shares[i]
		for len(s.assigned) < limit && count > 0 {
			for d.vacancies[d.candidates[0]] == 0 { // drop the leading partitions that have all their members
				d.candidates = d.candidates[1:]
			}
			// s must not get the same partition twice. That is possible only if partitions have several members. In that case
			// a member gets at most two partitions, so it is enough to compare with its first.
			next := slices.IndexFunc(d.candidates, func(p partition) bool {
				return d.vacancies[p] > 0 && (len(s.assigned) == 0 || s.assigned[0] != p)
			})
			if next < 0 {
				break // the only vacancies left are in the partition that s has; later shares can take them
			}
			d.assign(s, d.candidates[next])
			count--
		}
	}
}

func (d *division) assign(s *memberShare, p partition) {
	d.vacancies[p]--
	s.assigned = append(s.assigned, p)
}
