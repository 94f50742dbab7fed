package clustertest

import (
	"flag"
	"testing"
)

// Main runs the tests of a package. They mostly wait, so more of them can run at once than there are cores. The flag -parallel
// still takes effect.
func Main(m *testing.M) {
	if err := flag.Set("test.parallel", parallelTests); err != nil {
		panic(err)
	}
	m.Run()
}

// T returns the test that owns the cluster.
func (c *Cluster) T() testing.TB { return c.t }

// Cluster returns the node's cluster.
func (n *Node) Cluster() *Cluster { return n.cluster }
