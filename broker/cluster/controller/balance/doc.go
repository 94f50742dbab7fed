// Package balance decides where replicas belong. It plans a balance, a drain or a change of the replication factor, and
// says which moves of a plan to start next. It has no goroutine, clock, disk or socket, and the same input always gives
// the same output. The controller and the command line use the same planner, so a dry run shows what will happen.
//
// # Balancing
//
// [Balance] pursues these goals. A later goal never harms an earlier one.
//
//  1. The replicas of each partition are spread over the racks as evenly as possible.
//  2. All brokers store about the same number of bytes.
//  3. All brokers have about the same number of replicas.
//  4. The disks of each broker store bytes in proportion to their sizes, and then about the same number of replicas.
//  5. All brokers are the preferred leader of about the same number of partitions. That copies no data.
//
// A goal is pursued only if a broker or disk is further from the mean than the [Tolerance] allows. Replicas then move
// from the fullest to the emptiest, until all are within 8 % of the mean. Stopping there instead of at the mean saves
// copying. Two replicas are exchanged only if no single move helps.
//
// # Invariants
//
//   - A plan never reduces the number of racks of a partition, and never fills a disk beyond 90 %.
//   - Only a broker that is up and serving gets replicas, and only in log dirs that are online and not cordoned.
//   - A balance leaves alone the partitions that are being moved or have no leader.
//   - The plan for the result of a plan is empty. Balance repeats its steps until none applies, and whether a step
//     applies depends only on the state, not on how the state was reached.
//   - A move at least halves the gap between two brokers if it reverses their order. Partitions must therefore grow
//     substantially before moving one back can pay.
//
// # Execution
//
// The metadata log holds only the [Goals], not the plan. An [Executor] belongs to one term of the active controller. It
// plans from the state that it observes, so the next controller continues where the previous one stopped.
package balance
