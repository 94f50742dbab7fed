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
// The numbers in brackets are sizes in bytes. The fields of a group are:
//
//	crc32c      the CRC-32C of the rest of the header
//	length      the size of the group without its padding
//	generation  the same for all groups of a file; it rises each time a file is put into use
//	sequence    rises by one with each group, across files
//	entries     the number of entries; for its top bit, see below
//	sum         the CRC-32C of the entries and the trailer
//	salt        random, and the same for all groups of a file, so that a record crafted to look like a group is not taken for one
//	trailer     the CRC-32 (IEEE) of the entries
//
// Two groups with disjoint logs may be in flight at once. The second then has the top bit of its field "entries" set, and after
// a crash it may exist without the first.
//
// An entry holds a range of bytes of one segment file, which ends at a batch boundary. Its fields are:
//
//	name, topicID     the name of the partition directory, and the ID of its topic
//	segment           the base offset of the segment
//	position, length  where the bytes are in the segment file
//	end               the offset that follows the last batch
//	check             the CRC-32C of the entry's header and name, folded to two bytes
//
// # Invariants
//
//   - A group is trusted whole or not at all. Together, sum and trailer can correct one wrong byte in it. If a group is
//     corrupt beyond that and cannot be a torn write, its entries with valid headers are returned as Suspect.
//   - The first group of a file is on disk before another is placed, that is, given its position in the file. The last group
//     is on disk before the next file is used.
//   - The write of a group may be extended with zeros, to fill blocks that were never written. No other group is placed until
//     the zeros are on disk, because they could overwrite it.
//   - A file is reused only after all its data is on disk in segment files, and its first header is zeroed on disk. Its
//     old content can therefore never be replayed.
//
// # Concurrency
//
// Only the writer calls Claim, Unclaim, Place and Done. A Group belongs to the goroutine that fills it. One other
// goroutine calls Rotate and Recycle, and a third calls Prepare; these block.
// Scan is for startup, before a Journal exists.
package journal
