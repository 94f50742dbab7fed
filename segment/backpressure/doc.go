// Package backpressure decides how the write path of a log dir responds when the disk cannot keep up.
//
// Small commits go to the journal (the write-ahead log) and are written back to their segments later. A checkpoint
// then recycles journal files. Under growing load, a Policy takes three measures:
//
//	defer   The disk is saturated with commits. Write-back is deferred, so that each byte is written once for now.
//	pace    A journal file is being recycled. Commit groups are spaced so that the remaining room lasts until then.
//	stall   The journal is full. Logs wait for room, until the StallLevel tells them to write to their segments.
//
// The measures are independent, and any combination can be in effect.
//
// A Policy receives observations and returns decisions. It does no I/O, starts no goroutine or timer, and reads no
// clock: callers pass the time in. No method blocks.
//
// Three goroutines report to a Policy: the writer, the checkpointer and the housekeeping ticker. Each method says which
// of them may call it.
package backpressure
