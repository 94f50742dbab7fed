// Package vfs is the interface through which the storage engine changes files, and the small durable operations that
// are built on it: syncing files and directories, replacing a file atomically, and probing for direct I/O. A [Dir] offers
// them for the files of one directory.
//
// Tests substitute an FS that injects faults or records every change (package segmenttest), so code that changes a log
// dir must use its FS and not package os.
//
// The package has no state. Any goroutine may call it, but every call can block for as long as the disk hangs. Callers
// must therefore not run on an event loop, or hold a lock that an event loop takes.
package vfs
