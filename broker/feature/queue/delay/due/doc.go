// Package due is the index of the delayed messages of one partition, in the order of their due times. It has no clock and
// does not know the log.
//
// An Index has two parts:
//
//   - A set of offsets, with one bit for each, says in which records a message waits.
//   - Runs, which are immutable sorted lists of entries, give the order. New runs are in memory, and a Save merges them
//     into files. Only one block of each file is in memory.
//
// An entry counts only while its source offset is in the set. The end of a wait therefore clears one bit and never changes
// a run. The other entries are passed over when they reach the front of a run, and are left out of merges.
//
// # Files
//
// The files are in the partition's directory, and are changed through its vfs.FS. They can be deleted while the broker is
// stopped, because the owner rebuilds an index from the log. Integers are big-endian, and checksums are CRC-32C.
//
//	delay.ID.run      blocks of up to 256 entries:
//	                  (due int64 | original int64 | source int64 | size int32)... | checksum, seeded with ID and block number
//	delay.checkpoint  version int64 | topic ID | end offset int64 | leader epoch int64 |
//	                  count int64, (run ID int64 | entries int64 | entries passed int64)... | set |
//	                  count int64, (producer ID int64 | set)... | set of unread offsets, if any or after a purge |
//	                  offset of the last purge int64, if any | checksum
//	set               count int64, (base offset int64 | 512 bits)...
//
// # Goroutines
//
// An Index belongs to one goroutine at a time. A View and a Save are copies, which other goroutines may use meanwhile.
package due
