package segment

import (
	"errors"

	"millrace/segment/producer"
)

// Errors that a caller acts on. All others are failures of the machine, and name the operation, file and position.
var (
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrWouldBlock means that TryAppend, or Read without ReadOptions.Block, would have to wait for the disk.
	ErrWouldBlock = errors.New("operation would block on disk I/O")
	ErrDirOffline = errors.New("log dir offline")
	// ErrForeignDir means that the log dir belongs to another node or cluster, or has an unknown version.
	ErrForeignDir = errors.New("cannot be used by this node")
	// ErrNoSpace means that the disk is full. A retry succeeds once there is space.
	ErrNoSpace = errors.New("no space in log dir")
	ErrClosed  = errors.New("log closed")
	// ErrBusy means that an append lacks a resource, and that a later retry succeeds. There are three causes:
	//
	//   - Batches that wait for the disk have used up the memory for appends (package slab).
	//   - Other logs have used up the limit on open files.
	//   - The log rolls faster than its old segments are sealed (truncated to their size and synced).
	ErrBusy = errors.New("write buffers exhausted")
	// ErrCorrupt means that the requested range of the log is corrupt. It is wrapped with the file and positions.
	ErrCorrupt = errors.New("corrupt log")
	// ErrBatchTooLarge means that the batch does not fit into a segment.
	ErrBatchTooLarge = errors.New("batch larger than segment.bytes")
	// ErrInvalidBatch means that the bytes given to Append are not exactly one batch, or that those given to
	// AppendAsFollower are not whole batches in order.
	ErrInvalidBatch = errors.New("invalid batch")
	// ErrNewerEpoch means that a leader epoch cannot begin, because the log has records of a higher one.
	ErrNewerEpoch = errors.New("the log is ahead of the leader epoch")

	// ErrSegmentGone means that a segment was deleted, truncated or closed during its compaction.
	ErrSegmentGone = errors.New("segment no longer exists")

	// These errors come from the checks of idempotent and transactional producers.
	ErrOutOfOrderSequence   = producer.ErrOutOfOrderSequence
	ErrTooManyProducers     = producer.ErrTooManyProducers
	ErrInvalidProducerEpoch = producer.ErrInvalidProducerEpoch
	ErrInvalidTxnState      = producer.ErrInvalidTxnState
	ErrUnverified           = producer.ErrUnverified
	ErrCoordinatorFenced    = producer.ErrCoordinatorFenced
)

// errReplaced means that compaction or truncation has replaced the segment that a reader was using. The reader starts over.
var errReplaced = errors.New("segment replaced")
