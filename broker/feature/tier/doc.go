// Package tier keeps the older records of partitions in a remote store, and runs the backups. docs/tiered-storage.md describes the
// behaviour. It uses Kafka's configs (KIP-405), but not its design.
//
//	tierconfig  the configs
//	tiers       the requests of clients
//	store       the S3 and file clients
//	format      names, objects, manifests and encryption
//	state       what the metadata log holds: one pointer for each partition, and the list of backups
//	archive     how a leader uploads and deletes
//	cache       how records are read; package replication hides the seam from its callers
//	backup      makes, expires, verifies and restores backups
//
// broker/feature_tier.go connects these seams: configs; read below the local start, and hold back a deletion (remotelog.go); run a
// task for each partition (service.go); extend the controller (controller.go); and answer a request (requests.go).
//
// This package decides when. The leader of a partition has a term, which plan.go examines four times a second, and whose steps
// (steps.go, flush.go) run on a few workers. Writes do not pass through here.
//
// # Ownership
//
// A broker writes and deletes only while the store has the owner object that the metadata names (owner.go). That stops a broker
// with a wrong URL or a missing mount, and a cluster that was started from a copy of this one's disks. A broker on disks that may be
// a copy first waits for the original to renew the object. One broker, the supervisor, does that, runs the backups, and empties
// the directories of deleted topics. Two may do so for a moment, without harm.
//
// # Choices
//
//   - A new replica gets the producer state from its leader, not from an object, so that following never depends on the store.
//   - Pointers are config records, so that the metadata log and its snapshots need no new record type.
//   - Each chunk lists its own aborted transactions, so that a read_committed fetch needs one request, from any offset.
//   - A manifest is written twice, because the loss of one would make all of a partition's objects unreadable.
//   - A restore borrows objects under a pin and copies them later. It never takes over a directory, so a drill cannot harm the original.
//
// # Goroutines
//
// One goroutine finds the terms and starts their work, one checks the owner object, and one sends the updates of pointers, many
// in a commit. The work of a term runs on one goroutine at a time. Any goroutine may call a Service.
package tier
