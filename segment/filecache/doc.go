// Package filecache manages the descriptors of the segment files of one log dir.
//
// A File is a descriptor with a reference count. Its segment holds one reference, and so does each byte range that is
// being sent to a client. Such a range therefore stays readable after the file is deleted.
//
// Descriptors are closed by a background goroutine. close(2) waits for the disk when it frees the blocks of a deleted file,
// and the last reference may be released on a network event loop, which must not block.
//
// Each segment has a Slot for its read-only File. The Cache bounds how many of these are open, and evicts files from their
// slots with the CLOCK algorithm, an approximation of LRU. It never closes a file that is being read.
//
// Any goroutine may call the package. Cache.Open, Cache.Fill, Cache.AwaitClosed, File.Load and a blocking
// File.ReadAtLeast wait for the disk. No other call waits for the disk, or for a lock that is held during such a wait.
package filecache
