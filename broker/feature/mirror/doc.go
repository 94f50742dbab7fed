// Package mirror copies another cluster, Kafka or Millrace, at the same offsets, and makes the copy writable. docs/mirrors.md
// describes the behaviour.
//
//	mirrors/  the requests of clients, and the topic configs
//	link/     the state in the metadata log, and the rules by which it changes
//	source/   requests to the source, which is not trusted
//	leader/   copies, promotes and cuts the partitions that this broker leads
//	offsets/  copies the positions of groups
//	rights/   copies ACLs and quotas
//
// This package answers the requests, and runs the supervisors. broker/feature_mirror.go connects these seams: configs, which set
// config.Topic.CopiedBy; hold back a deletion ([LogPolicy], which also refuses producers); run a task for each partition (leader);
// extend the controller (controller.go); and answer a request (nodes.go). Positions reach their coordinators as a group.Copy.
//
// # Supervisors
//
// One active broker supervises each mirror (supervisor.go). It polls the source for topics and their configs (survey.go), offsets
// and rights, and keeps what it has found for the status. It stores nothing, and the controller or a group's coordinator checks
// each change, so two brokers may briefly do the same work.
//
// # Commands
//
// The broker that receives a command carries it out. Each ends in one commit, after which the leaders finish the work, whatever
// becomes of that broker. Before that commit, only a promotion changes anything: it makes the topics of a Millrace source
// read-only, and undoes that if it gives up. If its broker fails, the supervisor does (freeze.go).
//
// A command that precedes a move also warns of what is not copied and differs here (differences.go).
//
// # Goroutines
//
// The service has one goroutine, which starts and stops the supervisors. A supervisor has one for each thing that it polls.
// Requests run on the goroutines of their connections, and a few at a time.
package mirror
