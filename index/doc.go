// Package index finds the position of an offset, a timestamp or an aborted transaction in a segment. It owns the files
// next to a segment's .log file. Their formats are Apache Kafka's, with all integers big-endian:
//
//	.index      8-byte entries:  relative offset uint32 | position uint32
//	.timeindex  12-byte entries: timestamp int64 | relative offset uint32
//	.txnindex   34-byte entries: version int16 (0) | producer id int64 |
//	            first offset int64 | last offset int64 | last stable offset int64
//
// # Stored and buffered entries
//
// Offset and Time are sparse. Append only adds an entry to a buffer in memory, so event loops may call it. Flush, Seal
// and Persist write the buffer to the file, which is preallocated so that a full disk is met when the index is created.
// Lookups read the stored entries through a read-only memory map, and the rest from the buffer.
//
//	file    [ e0 | e1 | ... | ek-1 ][ preallocated zeros ............ ]
//	buffer                          [ ek | ... | en-1 ]
//
// Entries are not stored through a writable map because such a store waits for the file system. On a frozen disk it
// would block an event loop, and the Go runtime cannot stop the world while a goroutine is in a page fault.
//
// An index created by NewOffset or NewTime has no file until it is sealed or enlarged. On a node with thousands of
// partitions most segments are small, and two files for each would cost more than their entries are worth. Call Forget
// on such an index before its directory is renamed, because Seal and Close create the file by path.
//
// # Concurrency
//
// One goroutine at a time may append, truncate, seal or close. Any goroutine may look up or flush. Append, TryLookup,
// Release and the accessors never wait for a lock that is held across a file system call.
//
// # Maps
//
// A process may hold about 65,000 maps (vm.max_map_count), and there can be more indexes than that. An index is
// therefore mapped on first use, and a clock algorithm evicts maps. A reference count keeps a map alive while it is
// read. No index keeps a file descriptor. Files are opened by path and their inode is compared, so an index never writes
// to a newer file of the same name.
//
// A page that cannot be read raises SIGBUS. Every access to a map runs under debug.SetPanicOnFault, which turns the
// fault into an error.
//
// # An index is a hint
//
// Lookup cannot fail. If the index cannot be read, Lookup returns the start of the segment, which is slow but always
// right. This package does not sync the offset and time indexes, and a crash loses buffered
// entries; recovery rebuilds them from the log. Callers must check a result against the batch that they find at its
// position, because the file of another segment can look valid.
package index
