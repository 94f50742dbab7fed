// Package compaction fills a compacted topic, lets the broker compact it, and verifies every remaining record.
//
// A record's number determines its key, its value and whether it is a tombstone. One idempotent producer writes the
// records in order to one partition, so each number equals its offset and the expected content need not be stored. The
// model keeps only the number of each key's newest record. Compaction is disabled while the topic is filled
// (log.cleaner.threads=0).
//
// A second producer writes to another topic at a fixed rate, before and during compaction. The run fails if its p99
// more than doubles (--ratio), or if the broker's peak memory, which depends on the dedupe buffer, exceeds --memory.
package compaction
