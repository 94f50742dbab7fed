package placement

import (
	"fmt"

	"millrace/broker/cluster/controller/balance"
)

// PlanBalance returns what the controller would do to balance the cluster.
func (p *State) PlanBalance() *Report {
	return p.NewReport(balance.Balance(p.Cluster, balance.Requested), All)
}

// PlanDrain returns what the controller would do to empty brokers. With an error, it returns the moves that are possible.
func (p *State) PlanDrain(brokers ...int32) (*Report, error) {
	p.SetMode(balance.Draining, brokers...)
	plan, err := balance.Drain(p.Cluster)
	return p.NewReport(plan, func(*balance.Partition) bool { return len(plan) > 0 }), err
}

// PlanMaintenance returns how the leaderships would move at the beginning or the end of a broker's maintenance.
func (p *State) PlanMaintenance(on bool, broker int32) *Report {
	if on {
		p.SetMode(balance.Maintenance, broker)
		return p.NewReport(nil, None)
	}
	p.SetMode(balance.Serving, broker)
	return p.NewReport(nil, Preferring(broker))
}

// Preferring selects the partitions whose preferred leader is a broker.
func Preferring(broker int32) Selection {
	return func(q *balance.Partition) bool { return q.Replicas[0].Broker == broker }
}

// PlanReplicas returns the moves that give the chosen partitions n replicas, where n is at least 1.
func (p *State) PlanReplicas(chosen Selection, n int) (*Report, error) {
	plan, err := balance.SetReplicationFactor(p.Cluster, chosen, n)
	if err != nil {
		return nil, fmt.Errorf("cannot change the replication factor to %d: %w", n, err)
	}
	return p.NewReport(plan, chosen), nil
}

// Racks counts the racks of replicas. Brokers that are not registered are left out.
func (p *State) Racks(replicas []balance.Replica) int {
	racks := map[string]bool{}
	for _, r := range replicas {
		if b := p.Broker(r.Broker); b != nil && b.Status != balance.Unregistered {
			racks[b.Rack] = true
		}
	}
	return len(racks)
}
