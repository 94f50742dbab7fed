// Package delay releases delayed messages when they are due, keeps retention from deleting them, and lists and cancels
// them. Package mark describes the records that it appends, and docs/queue-reference.md the behaviour.
//
// Produce stores a delayed record unchanged, and marks its batch as hidden. Shortly before the due time the leader reads
// the record (prefetch.go), and at the due time it appends a copy that names the original (release.go).
//
// # The log is the only state
//
// Every replica applies its log, up to the high watermark, to an index (package due). Nothing else changes the index: a
// message that the leader has released stays in it until the mark has been committed and read back. The leader appends
// only in its own epoch, and only when the index has reached the end of all marks in its log, including those of earlier
// leaders. It therefore never appends two marks for one source, whatever becomes of an append. If a mark is truncated,
// the next leader finds the message still waiting. One round of appends is in flight at a time, and the next one grows
// meanwhile.
//
// The index is saved in the background. It is rebuilt from the log start offset if its files are missing or corrupt, or
// if the log no longer has the batch at which the index ends.
//
// Corrupt records are the one exception (unread.go). A leader skips a corrupt range, and takes a message whose source is corrupt
// out of its index. The index remembers those offsets, keeps retention from them, and is rebuilt when one of them has been repaired.
//
// The leader of a mirror or of a read-only topic keeps its index, but appends nothing until the topic is writable.
//
// # Retention
//
// The log of a topic that has had the feature deletes nothing until it is allowed to (segment.LogConfig.Holds). The leader
// allows that up to the first source of a waiting message, and followers adopt its log start offset. If few messages hold
// back many records, the leader carries them forward. DeleteRecords is limited in the same way ([Service.RaiseHold]).
// With every durability, a mark is committed only when it is on the disks of the ISR, so no replica deletes a source before that.
//
// # Purge
//
// A purge appends one mark, which ends every wait before it, and then moves the log start offset to that mark (purge.go). The
// index remembers the mark, so that the next leader finishes a purge that was interrupted between the two.
//
// # Limits
//
// A step or a request stops at a limit of decompressed bytes, which it exceeds by at most one batch. A worker that has copied
// a large message keeps its decompression slot until it has dropped the copy. The memory of the indexes (memory.go) and the
// rate of recurring messages (repeats.go) are divided among topics, because the log does not name the producer of a message.
//
// # Time
//
// Messages are due by the cluster's time (package clock). If that is set back, the leader carries the recurring messages
// forward with a new due time. It does the same with a due schedule that it cannot parse.
//
// # Goroutines
//
// The service has one goroutine, which finds the partitions. A partition has a goroutine only while it has work, and a
// timer only while something will be due. That goroutine owns the partition's state, and requests pass it functions to
// run. Each step takes one of a few workers of the log dir, which bounds memory, and confines a hung disk to its own
// partitions.
package delay
