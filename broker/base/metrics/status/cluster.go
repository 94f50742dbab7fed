package status

import (
	"cmp"
	"maps"
	"slices"

	"millrace/broker/base/naming"
)

// Cluster is the status of every registered broker.
type Cluster struct {
	ID    string `json:"cluster_id"`
	Nodes []Node `json:"nodes"` // in the order of their IDs
}

// Now returns the sum of the nodes' latest samples, with the 99th percentiles of the slowest node.
func (c *Cluster) Now() (sum Sample) {
	for _, n := range c.Nodes {
		sum.add(n.Now)
	}
	return sum
}

// History returns the sums of the nodes' histories, the oldest first. It ends with the last sample that all nodes have
// taken, because the sum over some of them would look like a drop.
func (c *Cluster) History() []Sample {
	sums := map[int64]Sample{}
	var ends []int64
	for _, n := range c.Nodes {
		for i, s := range n.History {
			sum := sums[s.Time]
			sum.add(s)
			sums[s.Time] = sum
			if i == len(n.History)-1 {
				ends = append(ends, s.Time)
			}
		}
	}
	maps.DeleteFunc(sums, func(time int64, _ Sample) bool { return time > slices.Min(ends) })
	return slices.SortedFunc(maps.Values(sums), func(a, b Sample) int { return cmp.Compare(a.Time, b.Time) })
}

// Topics returns the traffic of the nodes' busiest topics, the busiest first.
func (c *Cluster) Topics() []Topic {
	sums := map[string]Topic{}
	for _, n := range c.Nodes {
		for _, t := range n.Topics {
			sum := sums[t.Name]
			sums[t.Name] = Topic{t.Name, sum.BytesIn + t.BytesIn, sum.BytesOut + t.BytesOut, sum.RecordsIn + t.RecordsIn}
		}
	}
	return slices.SortedFunc(maps.Values(sums), busiestFirst)
}

// UserTopics is Topics without the internal ones.
func (c *Cluster) UserTopics() []Topic {
	return slices.DeleteFunc(c.Topics(), func(t Topic) bool { return !naming.IsUserTopic(t.Name) })
}

func busiestFirst(a, b Topic) int {
	return cmp.Or(cmp.Compare(b.BytesIn+b.BytesOut, a.BytesIn+a.BytesOut), cmp.Compare(a.Name, b.Name))
}

// Groups returns the groups of all nodes, the highest lag first.
func (c *Cluster) Groups() []Group {
	byName := map[string]Group{} // two nodes report a group for a moment after its coordinator has moved
	for _, n := range c.Nodes {
		for _, g := range n.Groups {
			byName[g.Name] = g
		}
	}
	return slices.SortedFunc(maps.Values(byName), highestLagFirst)
}

func highestLagFirst(a, b Group) int {
	return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Name, b.Name))
}
