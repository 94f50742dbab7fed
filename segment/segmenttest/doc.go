// Package segmenttest provides file systems (vfs.FS) for testing the log and the code built on it. A test passes one to
// segment.OpenDir in DirOptions.Disk. All methods may be called from any goroutine.
//
// A Disk injects faults: failed, delayed and torn writes, and a limit on free space. It passes everything else on to
// the real I/O engine and file system.
//
// A Recorder records every change to a log dir. Its Recording yields the images that a power loss could leave at any
// moment: Crash works out which changes are durable, and Choices lists ways in which the others may have reached the
// disk.
//
// A Volatile disk never syncs, for recovering many such images quickly in memory.
//
// DamageRandomFile changes a log dir that is not in use.
package segmenttest
