package grouplag

import "millrace/broker/base/metrics/condition"

// Check adds a warning for each group that is stuck, also if its consumers have just left. It names the first such topic.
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
