package clustertest

import (
	"flag"
	"strings"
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

// Size returns long in a test whose name ends in _Long, and otherwise small.
func Size(t testing.TB, small, long int) int {
	if isLong(t) {
		return long
	}
	return small
}

// Variant is like t.Run for a test that has a _Long form. That form runs the variants that are not basic, and the test runs the rest.
func Variant(t *testing.T, basic bool, name string, f func(*testing.T)) {
	if basic != isLong(t) {
		t.Run(name, f)
	}
}

func isLong(t testing.TB) bool {
	name, _, _ := strings.Cut(t.Name(), "/")
	return strings.HasSuffix(name, "_Long")
}

// T returns the test that owns the cluster.
func (c *Cluster) T() testing.TB { return c.t }

// Cluster returns the node's cluster.
func (n *Node) Cluster() *Cluster { return n.cluster }
