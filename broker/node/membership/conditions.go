package membership

import (
	"millrace/broker/base/metrics/condition"
	"millrace/replication/election"
)

// Check finds that the node is cut off from its cluster.
func (n *Node) Check(l *condition.List, controllerStalled bool) {
	leadership, _ := n.meta.Leadership()
	self, registered := n.meta.Image().Broker(n.config.NodeID)
	switch {
	case leadership.Leader < 0:
		l.Add(condition.New(condition.Unready, condition.NoController,
			"no controller can be reached, so topics cannot be changed, and a partition fails if any of its in-sync replicas is down; a majority of the voters must be running and connected").IfLasting())
	case controllerStalled:
		l.Add(condition.New(condition.Unready, condition.NoController,
			"the controller of this node is stuck in a decision, so it can neither fence brokers nor elect leaders; the node's log names the decision"))
	case !n.config.Cluster.IsBroker:
	case !registered || self.Status != election.Active:
		l.Add(condition.New(condition.Unready, condition.Fenced, "the broker is fenced or shutting down, so it leads no partitions"))
	}
	why := n.client.WhyNotCurrent()
	if n.config.Cluster.IsBroker && why != "" && leadership.Leader >= 0 {
		l.Add(condition.New(condition.Unready, condition.NotCurrent, "the broker is not current and may refuse clients, because %s", why).IfLasting())
	}
}
