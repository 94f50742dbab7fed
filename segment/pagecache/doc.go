// Package pagecache loads ranges of segment files into the page cache, so that an event loop can send them with
// sendfile without waiting for the disk.
//
// Filling the page cache page by page costs as much CPU as sending the data, whereas a huge page costs almost nothing.
// Files are therefore read in aligned blocks of one huge page, through a mapping with MADV_HUGEPAGE. A file system
// that does not support huge pages serves the same calls with ordinary pages.
//
// A block is read whole only if none of it can change, because a write with O_DIRECT evicts the pages that it touches
// and waits for reads of them. At the end of a file that is still being written, only the requested bytes are read.
//
// A commit, the synchronous write for which producers wait, queues behind all reads in flight on its disk. Each large read
// therefore first waits for its turn in an iosched.Queue, which belongs to the disk's scheduler.
//
// Any goroutine may call the package. Load waits for the disk, so an event loop must not call it.
package pagecache
