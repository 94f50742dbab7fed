// Package share delivers records to share groups (KIP-932). It runs on the leader of a partition and handles ShareFetch
// and ShareAcknowledge. Membership belongs to package group, and the stored state to package sharestate.
//
// # Share partitions
//
// A share partition is one group's view of one partition in one leader epoch. The first fetch loads it from the share
// coordinator (load.go), which fences earlier leaders. Its delivery state is a window.Set. It is closed when the
// leadership ends, when its state cannot be stored or outgrows its user's share of memory, or when the group has no
// session left on this broker and no record in back-off. The next fetch loads it again. Locks and back-offs are not
// stored, so their records are then delivered again at once.
//
// After an unclean election new records get the offsets of lost ones. The first read of the state therefore discards what it says
// about the offsets beyond the end of its leader epoch (truncation.go).
//
// # Filters
//
// If the rules of a [Filter], priorities or order by key apply, a fetch decodes the records (scan.go, scanner.go), and sends
// a copy of those that it acquires, within the CopyBudget. Otherwise it reads only the headers of the batches (read.go),
// and sends them from the log without a copy.
//
// A scanner holds one read, one chunk and the response. A chunk ends after chunkBytes of records, or within a batch after
// maxChunkRecords. It waits for decompression slots and for the disk, so an event loop must not use it.
//
// A chunk also ends before a record whose verdict needs an answer that has not come yet. Fetches then wait as if the
// log ended there (verdictwait.go).
//
// If a topic deletes the records that a group has finished, a sweep can also load the share partition. It needs no session,
// and finishes the records that the group can no longer receive (sweep.go).
//
// # Durability
//
// An acknowledgement changes the window at once, and is confirmed when the coordinator has stored the change
// (store.go). A share partition has one write in flight. The changes of all members that arrive meanwhile form the next
// write. Nothing is rolled back: if a write fails, the share partition is closed.
//
// A record that is given up is stored as archiving, then copied by package deadletter, and then stored as archived. A
// new leader writes the dead letters of the archiving records again (deadletters.go). Every record that is finished without
// being accepted gets an outcome, which is stored with the finish. Outcomes that lose a record are logged (outcomes.go).
//
// A worker's reason for giving a record up is not stored. It stays in memory until the dead letter is written (reasons.go), so a
// dead letter that a new leader writes has none.
//
// # Sessions
//
// A share session holds the partitions that a member fetches from this broker. It ends with a request in the final
// epoch or with its connection, and the member's locks are then released. Only the principal that opened a session can
// use it. A user gets a share of the number of sessions, and of the memory for sessions and share partitions.
// The fetches of a session run one after another. A session ends if it gets a third fetch while two are in progress.
//
// A session has a watch for each partition, and a fetch visits only those that are pending, the least recently served first
// (watch.go). A watch stays pending until a fetch finds nothing to acquire and enlists it with the share partition. When the partition
// has records again, it marks all its watches as pending and wakes the oldest waiting fetch (waiter.go). A session
// between two fetches is only marked, so it delays no other session. A change of the metadata or of the session's partitions makes the
// next fetch visit all of them.
//
// The requests of package extension/sessionless have no session (sessionless.go). Their locks belong to a hash of the
// principal and a token, and they keep a share partition loaded for a minute.
//
// # Workers
//
// A client that asks for the jobs of a queue is listed as its worker, with or without a session (workers.go). Each lock has the key of
// its worker. A worker leaves the list when its session ends, or when it holds no job and has not asked for workers.Timeout.
//
// # Goroutines and locks
//
// A request updates its session and applies its acknowledgements on the connection's goroutine, in order of arrival.
// It then waits for the coordinator, the disk and new records on a goroutine of its own. One fetch at a time reads for
// a share partition, because others would find the same records.
//
// Event loops and log writers call partition.Advanced, so partition.mu is never held across I/O. The lock order is
// Service.scans, a decompression slot, partition.mu, and then Service.mu or watchSet.mu. workerLists.mu comes last.
package share
