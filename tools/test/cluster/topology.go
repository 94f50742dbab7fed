package cluster

import "slices"

// A topology says which nodes a cluster has, and how it is formed. The nodes have the IDs from 1 on.
type topology struct {
	name   string
	nodes  int32
	voters int32 // the first nodes
	// firstBroker is the lowest ID of a broker. The nodes before it are only controllers.
	firstBroker int32
	// grown clusters begin as a single node, which the others join.
	grown bool
}

var threeNodes = topology{name: "three", nodes: 3, voters: 3, firstBroker: 1}

// topologies has the common ones twice, so that they are drawn more often.
var topologies = []topology{
	threeNodes, threeNodes,
	{name: "five", nodes: 5, voters: 3, firstBroker: 1},
	{name: "five-voters", nodes: 5, voters: 5, firstBroker: 1},
	{name: "separate", nodes: 6, voters: 3, firstBroker: 4},
	{name: "grown", nodes: 3, voters: 3, firstBroker: 1, grown: true},
	{name: "grown", nodes: 3, voters: 3, firstBroker: 1, grown: true},
	{name: "grown-five", nodes: 5, voters: 3, firstBroker: 1, grown: true},
}

// replicationFactor is that of every topic but twoReplicaTopic.
const replicationFactor = 3

func (t topology) all() []int32     { return sequence(1, t.nodes) }
func (t topology) brokers() []int32 { return sequence(t.firstBroker, t.nodes) }

// roles returns process.roles for a node of a cluster that is not grown.
func (t topology) roles(id int32) string {
	switch {
	case id < t.firstBroker:
		return "controller"
	case id > t.voters:
		return "broker"
	}
	return "broker,controller"
}

func sequence(first, last int32) (ids []int32) {
	for id := first; id <= last; id++ {
		ids = append(ids, id)
	}
	return ids
}

func without(ids []int32, removed ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(removed, id) })
}
