package placement

import (
	"fmt"
	"slices"

	"millrace/broker/base/naming"
	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/display"
	"millrace/tools/client/health"
)

// Report describes a plan to a user.
type Report struct {
	State   string         `json:"state"` // planned, started, finished or cancelled
	Bytes   display.Size   `json:"bytes_to_copy"`
	Brokers []BrokerChange `json:"brokers"`
	Moves   []PlannedMove  `json:"moves"`
	Plan    balance.Plan   `json:"-"`
}

// BrokerChange is what a plan means for one broker.
type BrokerChange struct {
	ID     int32  `json:"id"`
	Rack   string `json:"rack"`
	State  string `json:"state"`
	Before Load   `json:"before"`
	After  Load   `json:"after"`
}

// Load is what a broker holds.
type Load struct {
	Bytes     display.Size `json:"bytes"`
	Replicas  int          `json:"replicas"`
	Leaders   int          `json:"leaders"`
	Preferred int          `json:"preferred_leaders"`
}

// PlannedMove is the change of one partition.
type PlannedMove struct {
	Topic     string           `json:"topic"`
	Partition int32            `json:"partition"`
	Bytes     display.Size     `json:"bytes"`
	From      []int32          `json:"from"`
	To        []int32          `json:"to"`
	LogDirs   map[int32]string `json:"log_dirs,omitempty"` // of the copies on brokers that have several
}

// UserMoves is Moves without those of internal topics.
func (r *Report) UserMoves() []PlannedMove {
	return slices.DeleteFunc(slices.Clone(r.Moves), func(m PlannedMove) bool { return !naming.IsUserTopic(m.Topic) })
}

// Summary returns a sentence that covers all moves.
func (r *Report) Summary() string {
	n := len(r.UserMoves())
	return fmt.Sprintf("The plan changes %s%s and copies %s.", display.Plural(n, "partition"), display.AndInternal(len(r.Moves)-n), r.Bytes)
}

// NewReport describes a plan, after which the elected partitions get their preferred leaders. A partition that is moving
// counts as being on its original brokers before the plan.
func (p *State) NewReport(plan balance.Plan, elected Selection) *Report {
	r := &Report{State: "planned", Moves: []PlannedMove{}, Plan: plan}
	next := p.After(plan)
	before, after := p.presentLoads(), next.Loads()
	leadersBefore, leadersAfter := map[int32]int{}, map[int32]int{}
	moving := map[balance.PartitionID][]int32{}
	for i := range p.Partitions {
		q := &p.Partitions[i]
		if q.Moving() {
			moving[q.PartitionID] = q.Original()
		}
		leadersBefore[q.Leader]++
		leadersAfter[p.nextLeader(q.Leader, &next.Partitions[i], elected(q))]++
	}
	load := func(l balance.Load, leaders int) Load {
		return Load{display.Size(l.Bytes), l.Replicas, leaders, l.Leaders}
	}
	for _, b := range p.Brokers {
		r.Brokers = append(r.Brokers, BrokerChange{b.ID, b.Rack, StateOf(&b), load(before[b.ID], leadersBefore[b.ID]), load(after[b.ID], leadersAfter[b.ID])})
	}
	for _, m := range plan {
		from, ok := moving[m.PartitionID]
		if !ok {
			from = balance.BrokerIDs(m.From)
		}
		dirs := map[int32]string{}
		for _, to := range m.Copies() {
			if len(p.Broker(to.Broker).Disks) > 1 || !m.Reassigns() {
				dirs[to.Broker] = to.Dir
			} else if slices.Contains(from, to.Broker) {
				continue // the replaced move has not removed the replica yet
			}
			r.Bytes += display.Size(m.Bytes)
		}
		r.Moves = append(r.Moves, PlannedMove{m.Topic, m.Index, display.Size(m.Bytes), from, balance.BrokerIDs(m.To), dirs})
	}
	return r
}

// presentLoads is Loads without the copies and deletions that the moves in progress have yet to complete.
func (p *State) presentLoads() map[int32]balance.Load {
	loads := map[int32]balance.Load{}
	for id, l := range p.Loads() {
		loads[id] = balance.Load{Leaders: l.Leaders}
	}
	for i := range p.Partitions {
		q := &p.Partitions[i]
		for _, id := range q.Original() {
			l := loads[id]
			l.Bytes, l.Replicas = l.Bytes+q.Bytes, l.Replicas+1
			loads[id] = l
		}
	}
	return loads
}

// nextLeader returns the leader of a partition after a plan. A replica that is down, out of sync or in maintenance is not elected.
func (p *State) nextLeader(leader int32, next *balance.Partition, elected bool) int32 {
	first := slices.IndexFunc(next.Replicas, func(r balance.Replica) bool {
		b := p.Broker(r.Broker)
		return b != nil && b.Status == balance.Up && b.Mode != balance.Maintenance && slices.Contains(next.ISR, b.ID)
	})
	b, stays := p.Broker(leader), slices.Contains(balance.BrokerIDs(next.Replicas), leader)
	if leader >= 0 && first >= 0 && (first == 0 && elected || !stays || b != nil && b.Mode == balance.Maintenance) {
		return next.Replicas[first].Broker
	}
	return leader
}

// DeletesReplicas reports whether the plan leaves a partition with fewer replicas.
func (r *Report) DeletesReplicas() bool {
	return slices.ContainsFunc(r.Plan, func(m balance.Move) bool { return len(m.To) < len(m.From) })
}

// StateOf returns the state of a broker in one word.
func StateOf(b *balance.Broker) string {
	switch {
	case b.Status != balance.Up && b.Mode != balance.Draining:
		return "down"
	case b.Mode == balance.Serving && !b.TakesReplicas():
		return "cordoned"
	}
	return health.StateOfMode(b.Mode)
}
