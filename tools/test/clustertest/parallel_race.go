//go:build race

package clustertest

// The race detector makes the nodes several times slower. With more clusters at once they would miss their heartbeats.
const parallelTests = "4"
