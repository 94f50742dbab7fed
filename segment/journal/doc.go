// Package journal is the write-ahead log that the partitions of a log dir share. It owns the file format, the set of
// journal files, and reading them after a crash.
//
// # Purpose
//
// A durable write costs a flush, whatever its size. When many logs have a little to write each, the log dir's writer
// collects their new bytes in one commit group. The group takes one write and one flush, into a file whose blocks are
// already allocated. The bytes are written back to the segment files later, in large writes, and a checkpoint then
// recycles the journal file. Write-back reads from memory, so the journal is read only after a crash.
//
// # Format
//
// A file is a sequence of commit groups, each padded with zeros to a multiple of 4 KiB. Numbers are little-endian.
//
//	group  magic[8] crc32c[4] length[4] generation[8] sequence[8] entries[4] sum[4] salt[8], the entries, trailer[4]
//	entry  length[4] nameLength[2] check[2] topicID[16] segment[8] position[8] end[8], name, then length bytes
//
// In a group, crc32c covers the rest of the header, sum is the CRC-32C of the entries and the trailer, and length
// excludes the padding. The trailer is the CRC-32 (IEEE) of the entries.
// All groups of a file have the same generation, which rises each time a file is put into use. They also have the same
// random salt, so that a record crafted to look like a group is not mistaken for one. The sequence rises by one with
// each group, across files.
//
// Two groups with disjoint logs may be in flight at once. The second then has the top bit of entries set, and after a
// crash it may exist without the first.
//
// An entry is physical: it holds bytes [position, position+length) of the segment with base offset segment, in the
// partition directory name. It ends at a batch boundary, and end is the next offset. check is the CRC-32C of the
// entry's header and name, folded to two bytes.
//
// # Invariants
//
//   - A group is trusted whole or not at all. The two checksums correct one wrong byte in it. If a group is
//     corrupt beyond that and cannot be a torn write, its entries with valid headers are returned as Suspect.
//   - The first group of a file completes before another is placed. The last completes before the next file is used.
//   - A group may be written together with zeros that follow it. No other group is placed until they are on disk.
//   - A file is reused only after all its data is on disk in segment files, and its first header is zeroed on disk. Its
//     old content can therefore never be replayed.
//
// # Concurrency
//
// Only the writer calls Claim, Unclaim, Place and Done. A Group belongs to the goroutine that fills it. One other
// goroutine calls Rotate and Recycle, and a third calls Prepare; these block.
// Scan is for startup, before a Journal exists.
package journal
