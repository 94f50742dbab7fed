// Package manytopics compares a node's CPU time for many topics with that for one. `make bench SUITE=many-topics` runs it.
//
// The load is that of the benchmark suite topics: four connections with five requests of 1 MB in flight each. A request
// to many topics has a batch of 16 KiB for each of 61. Each round writes to new topics, writes to them again, and deletes
// them. The suite fails if the median CPU time for a GB to 1,024 topics is more than twice that to one, in either phase.
package manytopics
