package controller

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/replication/election"
)

// load counts the replicas of a set of partitions by broker. Placement looks up every broker for each replica, so the
// keys are of the sizes for which maps are fastest.
type load struct {
	leaders   map[int32]int // first replicas
	followers map[int32]int // all other replicas
	// successors counts the pairs of first and second replica. The second takes over when the leader fails.
	successors map[[2]int32]int
}

func newLoad() load { return load{map[int32]int{}, map[int32]int{}, map[[2]int32]int{}} }

func (l load) add(replicas []int32, n int) {
	for i, id := range replicas {
		if i == 0 {
			l.leaders[id] += n
			continue
		}
		l.followers[id] += n
		if i == 1 {
			l.successors[[2]int32{replicas[0], id}] += n
		}
	}
}

// update counts the difference between two states of a topic, of which one may be nil.
func (l load) update(old, now *meta.Topic) {
	var absent meta.Partition
	for i := int32(0); old.Partition(i) != nil || now.Partition(i) != nil; i++ {
		was, is := cmp.Or(old.Partition(i), &absent).Replicas, cmp.Or(now.Partition(i), &absent).Replicas
		if !slices.Equal(was, is) {
			l.add(was, -1)
			l.add(is, 1)
		}
	}
}

// clusterLoad caches the load of all partitions, so that creating a topic does not visit every other topic.
type clusterLoad struct {
	im   *meta.Image
	load load
}

// of returns the load of im. The caller owns the result.
func (c *clusterLoad) of(im *meta.Image) load {
	if c.im == nil {
		c.load = newLoad()
	}
	im.EachChanged(c.im, c.load.update)
	c.im = im
	return load{maps.Clone(c.load.leaders), maps.Clone(c.load.followers), maps.Clone(c.load.successors)}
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
	topic := newLoad()
	for i := range existing {
		topic.add(existing[i].Replicas, 1)
	}
	out := make([][]int32, n)
	chosen := make([]*meta.Node, 0, replication)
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
func (p brokerPlan) next(topic load, chosen []*meta.Node) (best *meta.Node) {
	var lowest placementCost
	for i := range p.candidates {
		n := &p.candidates[i]
		if slices.Contains(chosen, n) {
			continue
		}
		if cost := p.cost(topic, chosen, n); best == nil || slices.Compare(cost[:], lowest[:]) < 0 {
			best, lowest = n, cost
		}
	}
	return best
}

// placementCost lists the reasons against a broker, the most important first.
type placementCost [6]int

// cost ranks racks above liveness, as Kafka does, because a placement outlasts an outage. It ranks the balance of the
// topic above that of the cluster, because topics differ in traffic. The second replica is spread for each leader, so
// that the partitions of a failed broker go to all the others.
func (p brokerPlan) cost(topic load, chosen []*meta.Node, n *meta.Node) placementCost {
	sameRack, inactive := 0, 0
	for _, c := range chosen {
		if c.Rack == n.Rack {
			sameRack++
		}
	}
	if !canLead(*n) || slices.Contains(p.unwritable, n.ID) {
		inactive = 1
	}
	switch len(chosen) {
	case 0:
		return placementCost{inactive, topic.leaders[n.ID], p.cluster.leaders[n.ID], topic.followers[n.ID], p.cluster.followers[n.ID]}
	case 1:
		pair := [2]int32{chosen[0].ID, n.ID}
		return placementCost{
			sameRack, inactive, topic.successors[pair], p.cluster.successors[pair],
			topic.followers[n.ID], p.cluster.followers[n.ID],
		}
	}
	return placementCost{sameRack, inactive, topic.followers[n.ID], p.cluster.followers[n.ID]}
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
