// Package streams holds the logic of streams groups (KIP-1071), in which the broker assigns the tasks of a Kafka Streams
// application. Package group owns the members, timers and records of such a group, and calls this package.
//
// # From a topology to running tasks
//
//  1. A joining member sends the application's [Topology].
//  2. [Topology.Configure] applies it to the existing topics. The resulting [Layout] has the number of tasks of each
//     subtopology, or a [Status] that says what is wrong, and lists the internal topics to create.
//  3. [Layout.Assign] computes each member's target of active and standby tasks.
//  4. In each heartbeat, [Holders.Reconcile] takes a [Member] one step towards its target.
//
// # Invariants
//
//   - A task is active on at most one member, including members that are still giving it up.
//   - A process has a task at most once, in any role.
//   - The same members and topics lead to the same assignment.
//
// As in Kafka 4.4, the assignor gives out no warm-up tasks and does not use racks or client tags.
//
// # Goroutines
//
// The package has no goroutines, locks, clocks or I/O. Topology and Layout are immutable, and the caller guards the rest.
package streams
