// Package history records the operations of producers and consumers with their outcomes, and checks that the log read
// back afterwards is consistent with them.
//
// A lane is one producer's records in one partition, numbered from 0 in send order. A record's outcome is unknown at
// first: it may or may not be in the log. An acknowledged record must be there, at its offset; a rejected record must
// not. Reading a partition in offset order can reveal these violations:
//
//   - Lost: an acknowledged record is missing.
//   - Moved: a record is not at its acknowledged offset.
//   - Duplicate: a record appears twice.
//   - Reordered: a lane's records are out of order.
//   - Phantom: a record was never sent, or was rejected.
//   - Corrupt: a record's bytes differ from those sent.
//   - Gap: offsets are not consecutive.
//
// A record with an unknown outcome may be missing, or present anywhere that its lane's order allows.
//
// Records delivered to a consumer during the run (Show) must be permanent. Their offsets must be consecutive, except
// for a skip up to the log start offset, and a later read of an offset must return the same record (otherwise Changed).
// This detects a record that is served before it is durable and replaced after a crash.
//
// Commits checks committed offsets: a confirmed offset never decreases and never exceeds the highest one requested.
//
// Transactions checks consume-transform-produce loops, whose output is read with read_committed. Besides Lost,
// Duplicate, Phantom and Changed, it finds:
//
//   - AbortedRead: the output of a transaction is visible although its producer never asked for a commit, or was fenced.
//   - Torn: only a part of a transaction's output is visible.
//   - NotAtomic: an input below the group's committed offset has no output, or a later input has.
//
// Shares checks a share group. A record is finished once the broker has confirmed its accept or reject.
//
//   - Redelivered: a fetch that was sent after a record was finished returns it.
//   - Duplicate: a record is finished twice.
//   - Lost: a record has no dead letter, although nobody accepted it.
//   - Phantom: an accepted record has a dead letter.
//   - OverLimit: a record is delivered more often than the group allows.
//
// Owners checks a consumer group. Besides WentBack, it finds TwoOwners: a partition is assigned to two members in one
// epoch, or a member commits it after it has gone to another.
//
// Delays checks delayed messages. Besides Lost, Duplicate, Phantom and AbortedRead, it finds Early: a message is released
// before it is due, and NotCancelled: a message is delivered although the broker has confirmed its cancellation.
//
// Jobs checks a work queue. Besides the violations of Shares, it finds Reordered: a job is delivered while an earlier one
// with its key is unfinished, and Early: a job expires before its TTL.
//
// All histories are safe for concurrent use.
package history
