// Package grow runs the section "Grow it" of docs/first-cluster.md with real processes under load. `make test SUITE=grow` runs it from the
// root of the repository.
//
// It starts the node of `make run` and a rig.Workload, and then executes the tutorial's commands one by one. Only the ports
// are changed. Each command must succeed at the first attempt. The program checks that:
//
//   - the cluster has five brokers at its largest, all with replicas of the workload's topic;
//   - it ends with three brokers and three voters, one of the first three voters replaced, and three replicas of everything;
//   - the drained nodes exit with status 0, and no other node exits;
//   - no acknowledged record is lost, duplicated or reordered, and no committed offset decreases;
//   - no node ever reports a partition without a leader;
//   - the segment files of all replicas hold the same bytes at the end.
//
// A second run also kills and restarts nodes during each command that moves replicas; see kills.go. The partitions that a
// killed node led may be without a leader until the failover or, if it was their only replica in sync, until its restart.
package grow
