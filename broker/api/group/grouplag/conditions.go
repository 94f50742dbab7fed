package grouplag

import "millrace/broker/base/metrics/condition"

// Check adds a warning to l for each group that is stuck: it has records to finish in a partition, and has made no progress
// there for lagtime.StuckAfter. The warning stays for a while after the group's consumers have left. It names only the
// first topic in which the group is stuck.
func (m *Monitor) Check(l *condition.List) {
	for _, g := range m.Groups() {
		for i := range g.Topics {
			if t := &g.Topics[i]; t.timing.StuckPartitions > 0 {
				c := condition.New(condition.Warning, condition.GroupStuck, "group %.256q is stuck in %s of %s; see `millrace group describe`",
					g.Name, condition.Plural(t.timing.StuckPartitions, "partition"), t.Name).About(g.Name)
				c.Topic = t.Name
				l.Add(c)
				break
			}
		}
	}
}
