// Package filecache manages the descriptors of the segment files of one log dir.
//
// A File is a descriptor with a reference count. Its segment holds one reference, and so does each byte range that is
// being sent to a client, which can therefore go on reading after the file is deleted. The last reference may be
// released on an event loop, and close(2) waits for the disk when it frees the blocks of a deleted file, so descriptors
// are closed by a background goroutine.
//
// Each segment has a Slot for its read-only File. The Cache bounds how many of these are open, and empties slots by the
// clock algorithm. It never closes a file that is being read.
//
// Any goroutine may call the package. Cache.Open, Cache.Fill, Cache.AwaitClosed, File.Load and a blocking
// File.ReadAtLeast wait for the disk. Nothing else does, or takes a lock that is held meanwhile.
package filecache
