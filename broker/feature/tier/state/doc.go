// Package state is the state of tiered storage and backups in the metadata log, and the rules by which it changes. It has no I/O.
//
// All of it is JSON in config records of resource type 0:
//
//	resource              key         value
//	tier/TOPIC-ID/INDEX   pointer     Pointer
//	tier-topics           TOPIC-ID    Topic
//	tier-backups          NUMBER      Backup
//	tier-pins             NAME        Pin
//	tier                  owner       Owner
//	tier                  rounds      Rounds
//	tier                  sweep       see SweepRequest
//
// It grows with the number of partitions, and not with their data. Brokers send a [Change] to the controller, which passes it to
// [Apply]. A Change may be repeated or arrive late. One that no longer fits is ignored, so its sender learns the result from the
// image.
//
// # Invariants
//
//   - Only the partition's current leader changes a Pointer, and only from the sequence number that it has read. The exceptions
//     are a mirror's failback (Discard), a Suspicion and SkipsLost.
//   - Start <= End. While a Pointer serves, neither decreases, except by Discard, or when its manifest is lost and the leader's log
//     has all records.
//   - A Topic exists before the first object of the topic does, and until the last one is gone.
//   - A backup is pending before it reads a Pointer.
//
// Any goroutine may call the package.
package state
