package clustertest

import (
	"testing"

	"millrace/net/runtest"
)

// Main runs the tests of a package, several clusters at a time. With more of them, nodes miss heartbeats on a busy machine.
func Main(m *testing.M) {
	runtest.SetParallelism(5)
	m.Run()
}

// T returns the test that owns the cluster.
func (c *Cluster) T() testing.TB { return c.t }

// Cluster returns the node's cluster.
func (n *Node) Cluster() *Cluster { return n.cluster }
