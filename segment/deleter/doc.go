// Package deleter removes files and directories in the background, after a delay, without stalling commits.
//
// A file system that unlinks a large file frees all of its blocks at once and, if it is mounted with "discard", also
// tells the device. Every commit on that disk waits in the meantime: 50 to 250 ms for a file of 256 MB. The deleter
// therefore truncates a large file in small steps before it unlinks it, and each step first waits in a queue of the disk's
// scheduler (package iosched). The steps grow with the rate of appends, so that deletion keeps up at full load.
// A file that is still open for reading, or has another hard link, is never truncated.
//
// The schedule is kept in memory only. The caller must give each path a name that marks it as deleted before it calls
// Schedule, and schedule such paths again at the next start.
//
// A Deleter has one goroutine, which makes all file system calls. Any goroutine may call its methods, under any lock;
// only Close blocks.
package deleter
