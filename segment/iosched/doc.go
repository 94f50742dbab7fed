// Package iosched shares a disk between commits and background work. A commit is a durable write of appended records. Background
// work is disk I/O that no producer waits for, such as compaction. There is one [Scheduler] for each file system that has log dirs.
//
// A disk serves requests roughly in the order of their arrival. A commit takes several requests, one after the other: the data, the file
// system's own journal, and a flush. If background work keeps the disk's queue full, each of those requests waits behind that queue.
// The kernel's I/O priorities do not help, because the usual schedulers of fast disks ignore them.
//
// So background work is cut into pieces of one or two megabytes, and each piece waits in a queue of the Scheduler first. Commits
// never wait in a queue. The log dirs' writers only tell the Scheduler when commits start and end.
//
// # The rule
//
//   - If there has been no commit during the last second, every piece starts at once. Background work then has the whole disk.
//   - Otherwise each [Queue] runs one piece at a time. A commit therefore waits behind about one piece for each busy queue.
//   - After a piece, its queue pauses for as long as the piece took, but at most 2 ms. So each queue has a piece in flight for at least
//     half of the time, and never starves.
//   - A piece that hangs holds up the next one for only 250 ms.
//
// A queue takes its pause even if no commit is in flight at that moment. Otherwise, under a light load, the disk would always
// be busy with a piece when a commit arrives, and each of the commit's requests would wait for a piece.
//
// A file system has one queue each for consumers' reads, followers' reads, deletion, and the scrubber, which checks stored data for
// corruption. Each running compaction and each copy between log dirs has a queue too. The queues do not wait for each other. Otherwise many
// consumers that read from disk could keep a follower from catching up, or delay deletion until the disk is full. Small reads, and
// deletion on a full disk, bypass the queues.
//
// The rule is not configurable. It is the state machine in rule.go, which has no clock and no goroutine.
//
// Any goroutine may call a Scheduler or a Queue. Only [Queue.Do] blocks, so an event loop must not call it.
package iosched
