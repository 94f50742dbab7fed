// Package header defines the record headers through which producers use the queue features, and reads and checks them.
//
// Values are decimal text, except for a cron expression. A Checker runs when a batch is produced to a topic with queue
// features, and refuses what is malformed. Read runs whenever a stored record is examined, and never fails: a record may
// have been stored before its topic had the feature.
//
// A relative delay counts from the max timestamp of the record's batch. The leader sets that field to its own time
// when it accepts a batch with a delayed record; see batch.Batch.SetHidden. The due time is therefore in
// the log, is the same on every replica, and does not depend on the producer's clock. The records, including
// their timestamps, stay unchanged. Earlier versions only raised the field, and their batches are read by the same rule.
//
// The package keeps no state and does no I/O, except that a cron expression may load a time zone.
package header
