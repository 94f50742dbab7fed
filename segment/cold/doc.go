// Package cold brings into the page cache what lies on the disk only, for loops to send it by sendfile without waiting.
//
// What costs is not the reading but the pages: one by one they take as much of a core as sending what is in them (see "Measured" in
// ARCHITECTURE.md). A huge page takes next to nothing, and the kernel makes them for files that are mapped so. So a file is
// read in aligned blocks of one huge page each. Where the file system knows only small pages the same calls give those.
//
// A block is read so only if all of it stays as it is: direct writes throw out of the page cache what they touch, and wait for
// it if it is being read. At the end of a file that is being written just the bytes that are asked for are read, and so they are
// beside commits, to which reading gives way (disk.go), unless the disk is quick with a block (pace.go). What was read stays in the page
// cache, except on machines where that costs more than to read it again (wake.go).
//
// All functions may be called from any goroutine; Load waits for the disk, and longer while there are commits on it.
package cold
