// Package deadletter copies the records that a share group has given up to its dead-letter topic (KIP-1191).
//
// A dead letter has Kafka's six __dlq.errors headers, which replace any that the record had. Group configs add the key and
// value of the record, and its own headers. A dead letter with all three gets the header __dlq.errors.copy.of, on which a
// redrive relies, and __dlq.errors.worker.reason if a worker has given a reason and there is room for it.
// A dead letter goes to the partition with the number of the source partition, modulo the partition count, by a
// Produce request between brokers. A request whose outcome is unknown is repeated, so a dead letter is written at least once.
//
// Every failure is retried without a limit, and the record stays unfinished meanwhile (job.go). A dead letter that the
// topic refuses is set aside, so that it does not hold up the others. A record gets no dead letter only if
//
//   - the group no longer has a dead-letter topic,
//   - the record has been in that topic already (path.go), or
//   - the source has deleted the record while its dead letter could not be written.
//
// If the source has the group in retention.consumed.groups, finishing a record deletes it. There a record also waits in the first two
// cases, and if its dead letter would lack its content.
//
// A batch is built only when there is memory for it (memory.go). Users take turns, and a group and a user can each hold
// only a part. No memory is held between two attempts.
package deadletter
