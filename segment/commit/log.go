package commit

import (
	"time"

	"millrace/segment/journal"
)

// Log is what the pipeline knows of a log. The pipeline decides when a write runs. The log says which bytes the write
// covers, and applies its result.
//
// A commit makes a log's new bytes durable, in one of two ways. A direct commit writes them to the log's own file. A commit
// group writes the bytes of many logs to the journal, and a write-back later writes them to each log's file.
//
// A log must have at most one commit and one write-back queued or in flight. It queues a commit with Pipeline.Push. It
// queues a write-back by returning needsWriteback as true from one of the methods, and the pipeline then calls
// StartWriteback once.
type Log interface {
	// Dispatch chooses how to make the queued commit durable. If group is not nil, the log may add its entry to it.
	// The entry's bytes must not change until FinishGroup.
	Dispatch(pass Pass, group *journal.Group) (choice Choice, needsWriteback bool)
	// StartCommit fills in w as a direct commit. If it returns false, the log has canceled its commit, or has
	// queued it again with Pipeline.Push.
	StartCommit(pass Pass, w *Write) bool
	// StartWriteback fills in w as a write-back. If it returns false, the log has canceled its write-back.
	StartWriteback(pass Pass, w *Write) bool
	// FinishWrite ends a direct commit or a write-back. err is the result of the write.
	FinishWrite(pass Pass, err error) (needsWriteback bool)
	// FinishGroup ends a commit that was in a group. If durable is set, the log's entry is on disk in the journal file
	// that generation identifies; each new or reused journal file gets the next generation. Otherwise the bytes are still
	// uncommitted.
	FinishGroup(pass Pass, generation uint64, durable bool) (needsWriteback bool)
}

// Choice is a log's answer to Dispatch.
type Choice int8

const (
	// Cancelled means that the log has nothing to commit now. It calls Pipeline.Push again when it has.
	Cancelled Choice = iota
	// JoinedGroup means that the log has added its entry to the group. The pipeline will call FinishGroup.
	JoinedGroup
	// NeedsGroup means that the log got no group, or one without enough room. The pipeline will call Dispatch again.
	NeedsGroup
	// NeedsWrite means that the log commits directly. The pipeline will call StartCommit.
	NeedsWrite
)

// Pass holds the values that the writer, the pipeline's goroutine, reads once in each pass of its loop. The writer thus need
// not lock the journal and the memory pool for each log.
type Pass struct {
	// JournalRoom is the size in bytes of the largest group that the journal can take. A checkpoint can take that room away before the
	// group is submitted. The group then ends as not durable.
	JournalRoom int64
	// Pressure is above 0 if memory is short. It is the value of Memory.Pressure at the start of the pass.
	Pressure int
}

// Memory is the pool that holds the logs' bytes until they are in their files. slab.Pool implements it.
type Memory interface {
	// Pressure is 0 while the logs hold up to three quarters of the pool's budget, and rises as they hold more.
	Pressure() int
	// HighUsage reports whether the logs hold more than half of the memory that is meant for unwritten data.
	HighUsage() bool
}

// Dir is what the pipeline knows of its log dir. No method may block.
type Dir interface {
	// Err returns why the log dir is offline, or nil.
	Err() error
	// Fail takes the log dir offline.
	Fail(err error)
	// JournalMayGrow reports whether further journal files can be created.
	JournalMayGrow() bool
	// GroupWritten is called after each durable group. The journal may need another file or a checkpoint now.
	GroupWritten()
	// WriteEnded is called for each write that has completed or failed.
	WriteEnded(begun, ended time.Time)
	// MemoryFreed is called after the logs have finished some writes, which may have released memory.
	MemoryFreed()
}
