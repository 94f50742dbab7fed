package controller

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/replication/election"
)

// load counts the replicas of a set of partitions by broker.
type load map[loadKey]int

type loadKey struct {
	role   replicaRole
	broker int32
	leader int32 // only for roleSuccessor
}

type replicaRole int8

const (
	roleLeader    replicaRole = iota // the first replica
	roleFollower                     // any other replica
	roleSuccessor                    // the second replica, which takes over when the leader fails
)

func (l load) add(replicas []int32, n int) {
	for i, id := range replicas {
		if i == 0 {
			l[loadKey{role: roleLeader, broker: id}] += n
			continue
		}
		l[loadKey{role: roleFollower, broker: id}] += n
		if i == 1 {
			l[loadKey{roleSuccessor, id, replicas[0]}] += n
		}
	}
}

func (l load) addTopic(t *meta.Topic, n int) {
	if t != nil {
		for i := range t.Partitions {
			l.add(t.Partitions[i].Replicas, n)
		}
	}
}

func (l load) leaders(id int32) int            { return l[loadKey{role: roleLeader, broker: id}] }
func (l load) followers(id int32) int          { return l[loadKey{role: roleFollower, broker: id}] }
func (l load) successors(id, leader int32) int { return l[loadKey{roleSuccessor, id, leader}] }

// clusterLoad caches the load of all partitions, so that creating a topic does not visit every other topic.
type clusterLoad struct {
	im   *meta.Image
	load load
}

// of returns the load of im. The caller owns the result.
func (c *clusterLoad) of(im *meta.Image) load {
	if c.load == nil {
		c.load = load{}
	}
	im.EachChanged(c.im, func(old, now *meta.Topic) {
		c.load.addTopic(old, -1)
		c.load.addTopic(now, 1)
	})
	c.im = im
	return maps.Clone(c.load)
}

// brokerPlan chooses the brokers for the new partitions of one commit.
type brokerPlan struct {
	candidates []meta.Node
	unwritable []int32 // the candidates whose log dirs are all stalled or full
	cluster    load    // includes the partitions placed so far
}

// canLead reports whether a broker can be in the ISR of a new partition.
func canLead(n meta.Node) bool { return n.Status == election.Active && len(n.LogDirs) > 0 }

// count adds partitions that a client has placed.
func (p brokerPlan) count(assignments [][]int32) {
	for _, replicas := range assignments {
		p.cluster.add(replicas, 1)
	}
}

// place returns the replicas of n new partitions of a topic that already has the given ones.
func (p brokerPlan) place(existing []meta.Partition, n, replication int) ([][]int32, *apiError) {
	switch {
	case replication > len(p.candidates):
		return nil, tooFewBrokers(replication, len(p.candidates))
	case !slices.ContainsFunc(p.candidates, canLead):
		return nil, errorf(kerr.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced, or have all their log directories cordoned.", replication)
	}
	topic := load{}
	for i := range existing {
		topic.add(existing[i].Replicas, 1)
	}
	out := make([][]int32, n)
	chosen := make([]meta.Node, 0, replication)
	for i := range out {
		out[i], chosen = make([]int32, replication), chosen[:0]
		for j := range out[i] {
			chosen = append(chosen, p.next(topic, chosen))
			out[i][j] = chosen[j].ID
		}
		topic.add(out[i], 1)
		p.cluster.add(out[i], 1)
	}
	return out, nil
}

// next returns the best broker for the replica that follows the chosen ones.
func (p brokerPlan) next(topic load, chosen []meta.Node) (best meta.Node) {
	var lowest placementCost
	found := false
	for _, n := range p.candidates {
		if slices.ContainsFunc(chosen, func(c meta.Node) bool { return c.ID == n.ID }) {
			continue
		}
		if cost := p.cost(topic, chosen, n); !found || slices.Compare(cost[:], lowest[:]) < 0 {
			best, lowest, found = n, cost, true
		}
	}
	return best
}

// placementCost lists the reasons against a broker, the most important first.
type placementCost [6]int

// cost ranks racks above liveness, as Kafka does, because a placement outlasts an outage. It ranks the balance of the
// topic above that of the cluster, because topics differ in traffic. The second replica is spread for each leader, so
// that the partitions of a failed broker go to all the others.
func (p brokerPlan) cost(topic load, chosen []meta.Node, n meta.Node) placementCost {
	sameRack, inactive := 0, 0
	for _, c := range chosen {
		if c.Rack == n.Rack {
			sameRack++
		}
	}
	if !canLead(n) || slices.Contains(p.unwritable, n.ID) {
		inactive = 1
	}
	switch len(chosen) {
	case 0:
		return placementCost{inactive, topic.leaders(n.ID), p.cluster.leaders(n.ID), topic.followers(n.ID), p.cluster.followers(n.ID)}
	case 1:
		leader := chosen[0].ID
		return placementCost{
			sameRack, inactive, topic.successors(n.ID, leader), p.cluster.successors(n.ID, leader),
			topic.followers(n.ID), p.cluster.followers(n.ID),
		}
	}
	return placementCost{sameRack, inactive, topic.followers(n.ID), p.cluster.followers(n.ID)}
}

func tooFewBrokers(replication, brokers int) *apiError {
	return errorf(kerr.InvalidReplicationFactor,
		"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.",
		replication, replication, brokers)
}

// checkAssignment validates the replicas that a client chose for one partition. want is the required number of
// replicas, or 0 for any number.
func checkAssignment(im *meta.Image, replicas []int32, want int) *apiError {
	if len(replicas) == 0 {
		return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	sorted := slices.Sorted(slices.Values(replicas))
	for i, id := range sorted {
		if !im.HasBroker(id) {
			return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
		if i > 0 && sorted[i-1] == id {
			return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes the broker %d more than once.", id)
		}
	}
	if want > 0 && len(replicas) != want {
		return errorf(kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes a partition with %d replica(s), but this is not consistent with previous partitions, which have %d replica(s).",
			len(replicas), want)
	}
	return nil
}
