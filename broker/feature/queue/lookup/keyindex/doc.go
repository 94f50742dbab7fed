// Package keyindex keeps the files that say which batches of a partition may hold a key, a value of the indexed header, or
// a mark of a delayed message. The index is only a hint: a reader checks the records, and scans what no valid file covers.
//
// Every replica of a topic with the feature index makes its own files, so a new leader has them. A file covers a range of
// committed offsets and is named BASE.NEXT.lookup. Ranges do not follow segments, because the active segment alone would
// take a second to scan. A new file absorbs the files before it while they are not much larger, up to maxEntries.
//
// # File format
//
//	version uint32 | count uint32 | identity uint32 | flags uint32
//	for each block: first entry uint64 | CRC of the block uint32
//	CRC of the above uint32
//	count entries uint64, ascending, in blocks of blockEntries
//
// An entry is a 32-bit hash above the distance of a batch's last offset from BASE. A look-up reads the head and one block.
// Numbers are big-endian, and CRCs and hashes are CRC-32C.
//
// The identity is a CRC of the topic ID, the partition, the indexed header's name, the range and the leader epoch of its
// last offset. Two logs that have an offset in the same epoch are equal up to it. So a reader refuses a file that a
// truncation or a change of the header has made wrong, whether or not the file has been removed yet.
//
// # Goroutines
//
// One goroutine makes and removes all files, which bounds the CPU and memory of indexing. Any goroutine may read them.
package keyindex
