//go:build !race

package clustertest

const parallelTests = "8"
