// Package iosched shares a disk between commits and background work. There is one [Scheduler] for each file system that has log dirs.
//
// A disk serves requests roughly in the order of their arrival. A commit takes several requests, one after the other: the data, the file
// system's own journal, and a flush. If background work keeps the disk's queue full, each of them waits behind that queue. The kernel's I/O
// priorities do not help, because the usual schedulers of fast disks ignore them.
//
// So background work is cut into pieces of one or two megabytes, and each piece asks the Scheduler first. Commits never ask. The writers only
// tell the Scheduler which commits are in flight.
//
// # The rule
//
//   - If no commit has been in flight for a second, every piece starts at once. Background work then has the whole disk.
//   - Otherwise each [Kind] of work has one piece in flight, so a commit never waits behind a long queue.
//   - Between two pieces, the commits in flight may finish. The next piece starts as soon as there are none.
//   - Under full load there always are some. A piece then waits only as long as the previous one took, and at most 2 ms.
//     So background work has a piece in flight for at least half of the time, and never starves.
//   - Reads do not pause between two pieces, because a follower that reads from disk must be faster than the producers to catch up.
//     In a measurement, such pauses cost a third of the rate under full load, and did not lower the latency of commits.
//   - No piece waits for more than 250 ms, even behind one that hangs.
//
// The kinds do not wait for each other. Otherwise many consumers that read from disk could delay deletion until the disk is full.
//
// The rule has no setting. It is the state machine in lane.go, which has no clock and no goroutine.
//
// Any goroutine may call a Scheduler. Only Do blocks, so an event loop must not call that.
package iosched
