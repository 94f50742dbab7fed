// Package backlog counts the records of a partition that a group could be given now. It runs on the partition's leader.
//
// A count leaves out what package visible hides, control records, aborted records and the gaps of compaction.
// [Session.Count] counts any ranges of offsets, and [Session.Jobs] the ranges that a share group has not finished.
//
// # Summaries
//
// The log is read on demand, and what was read is kept as a summary: a sorted list of chunks, with gaps for the offsets that
// no count has needed. A chunk has the totals of each priority level, which hold until its next record expires. If a count needs only a
// part of a chunk, or one of its records has expired, it uses the chunk's runs, which describe every deliverable record.
// Runs are kept only while they are in use. Without them the offsets are read again.
//
// A summary's key has everything on which it depends: the log, its truncations and compactions, and the rules. So nothing
// needs to be invalidated. The memory of all summaries is bounded, and forgetting one costs only the time to read again.
//
// # Invariants
//
//   - A Session reads at most its budget, plus one batch. Offsets that it has not examined, for whatever reason, count as
//     deliverable, and the result is then not exact. A count never fails.
//   - Result.Records is never too low, and no deliverable record lies below Result.First.
//
// # Goroutines
//
// A Counter is safe for concurrent use. A Session belongs to one goroutine, and waits for the disk. Chunks and summaries are
// immutable apart from their times of use, so no lock is held during a read. Of two counts that extend one summary at the
// same time, the later one wins.
package backlog
