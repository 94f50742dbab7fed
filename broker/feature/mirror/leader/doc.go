// Package leader does the work of the leaders of mirrored partitions: it copies batches, promotes partitions, and cuts them for a
// failback. Towards its followers such a leader is like any other.
//
// # Copying
//
// A term is one partition in one leader epoch. For each mirror, a router asks the source for its leaders and divides the terms
// among lanes (router.go). A lane is a connection to one broker of the source, with a fetch session (lane.go, session.go). It
// compares a partition's last leader epoch and last batch with the source whenever the connection or the source's leader epoch is
// new (verify.go), and appends what it fetches. The decisions are in rules.go, which has no I/O.
//
// A batch is stored as it comes, apart from its leader epoch, which becomes the term's. The source's epochs are kept in the
// metadata log instead (link.Partition), so that any later leader can tell whether the source has diverged.
//
// The log start offset follows the source's, but only once everything is copied that the source had at the time. The source may
// have replaced a record with a later one before deleting it, as it does with delayed messages.
//
// # Invariants
//
//   - Only records below the source's high watermark are appended.
//   - A source epoch is in the metadata log before its first batch is appended.
//   - A partition passes over offsets only if compaction has removed them, or they are older than the copy, or an operator has
//     allowed it, or the topic is a queue that deletes what its groups have finished. Otherwise it stops.
//   - Nothing is appended from the source after the end of a promotion was read: both happen under term.writing, and an append
//     first looks at the latest image.
//   - A failback removes no record before it is committed to the topic that keeps the cut.
//
// # Goroutines and locks
//
// The service's goroutine begins and ends terms. A mirror has a goroutine for its router, one that follows log start offsets,
// one while it sends updates to the controller, and one for each lane. A term has one while it is being promoted or cut. The lock
// order is term.writing, then any one of Service.mu, mirror.mu and term.mu.
package leader
