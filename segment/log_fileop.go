package segment

import (
	"millrace/segment/invariant"
	"millrace/segment/space"
)

// Event loops take Log.mu, so no goroutine may call the file system while it holds Log.mu: one hung disk would stop
// every connection. Work that opens, extends, rolls or closes the last segment therefore runs as a "file
// operation", which releases Log.mu around its system calls. A log runs one file operation at a time. Until it ends,
//
//   - appends return ErrWouldBlock,
//   - truncation, deletion, closing, retention and index rebuilds wait, and
//   - reads continue, and so do the writes of batches that were already appended.
//
// An append never runs a file operation itself. It records what it lacks in fileOpState.wanted and returns ErrWouldBlock.
// Its caller then calls AwaitAppends on a goroutine that may block. AwaitAppends runs the operation, and the caller tries the
// append again.
//
// Work on sealed segments, such as their removal or replacement, need not stop appends. Such work is not a file operation, but
// sets the flag Log.swapping; see whileSwapping.

// maxFileOps is how many file operations of a log dir may be in system calls at once. Each of them occupies a thread
// for as long as the disk hangs.
const maxFileOps = 16

// fileOpState is the state of a log's file operations. Guarded by Log.mu.
type fileOpState struct {
	running bool // a file operation is in progress
	// wanted is what the last append that returned ErrWouldBlock lacked. AwaitAppends provides it.
	wanted appendNeeds
	// err is why AwaitAppends failed to provide it. The next append that lacks something returns err.
	err         error
	errPriority space.Priority // of the batch that caused err; a higher one may still get space
}

// appendNeeds describes a batch that cannot be appended without a file operation. The zero value needs nothing.
type appendNeeds struct {
	batchBytes int64
	roll       bool           // the batch belongs in the next segment
	priority   space.Priority // how much of the last free disk space the batch may use; its log may allow more
	// offsetsBelowEnd is 0, unless an empty follower receives a first batch that begins below its log end offset. It is then
	// the distance between the two offsets, and the first segment must begin that far below the log end offset.
	offsetsBelowEnd int64
}

// request records what an append lacks, and returns ErrWouldBlock.
//
// If the last AwaitAppends has failed, request clears that error and returns it instead. A batch with a higher priority than
// the failed one does not get the error, because it may still get space.
//
// On a full disk, producers keep retrying. If their needs replaced those of a transaction marker, the marker would never
// get its space. request therefore never replaces the needs of a batch with a higher priority.
func (s *fileOpState) request(needs appendNeeds) error {
	err := s.err
	s.err = nil
	if err != nil && needs.priority <= s.errPriority {
		return err
	}
	if needs.priority >= s.wanted.priority {
		s.wanted = needs
	}
	return ErrWouldBlock
}

// awaitFileOp waits until no file operation is running. Log.mu must be held, and is released meanwhile.
func (l *Log) awaitFileOp() {
	for l.fileOp.running {
		l.changed.Wait()
	}
}

// runFileOp runs op as a file operation. Log.mu must be held, and no other operation may be running. op releases Log.mu
// with withoutLock, so the caller must check the state of the log again afterwards. If the log is closing, being truncated
// or offline, runFileOp returns an error without calling op.
func (l *Log) runFileOp(op func() error) error {
	invariant.Check(!l.fileOp.running, "a second file operation began")
	if !l.canMaintain() {
		return l.cannotMaintainError()
	}
	l.fileOp.running = true
	err := op()
	l.fileOp.running = false
	l.changed.Broadcast()
	return err
}

// cannotMaintainError returns the error that says why canMaintain is false. Call it only in that case.
func (l *Log) cannotMaintainError() error {
	if err := l.dir.offline(); err != nil {
		return err
	}
	if l.lifecycle.stopping() {
		return ErrClosed
	}
	return ErrWouldBlock // a truncation is in progress
}

// withoutLock releases Log.mu while it calls f. Only a file operation may call it. withoutLock first waits for one of the
// log dir's maxFileOps slots, and has f watched by the detector of stalled disks. If f fails because the partition directory
// has disappeared, the log dir goes offline.
func (l *Log) withoutLock(f func() error) error {
	invariant.Check(l.fileOp.running, "Log.mu was released outside a file operation")
	l.mu.Unlock()
	defer l.mu.Lock()
	l.dir.fileOpSlots <- struct{}{}
	defer func() { <-l.dir.fileOpSlots }()
	defer l.dir.stalls.track()()
	err := f()
	l.checkDirectoryExists(err)
	return err
}

// AwaitAppends waits, after TryAppend returned ErrWouldBlock, until another attempt is worthwhile. It opens, creates or
// extends the files that the append lacked. If that fails, the next attempt returns the error.
func (l *Log) AwaitAppends() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.appendsBlocked() {
		l.changed.Wait()
	}
	needs := l.fileOp.wanted
	l.fileOp.wanted = appendNeeds{}
	if needs.batchBytes == 0 {
		return // the append only had to wait, or another caller has done the work
	}
	if !l.canMaintain() {
		return // the next attempt of the append finds out why
	}
	l.fileOp.err = l.runFileOp(func() error { return l.prepareAppend(needs) })
	l.fileOp.errPriority = needs.priority
}

// prepareAppend provides the first thing that an append lacks: an active segment, its open files, the file of the next
// segment, or preallocated space. If the append needs more, it returns ErrWouldBlock again. prepareAppend must run through
// runFileOp.
func (l *Log) prepareAppend(needs appendNeeds) error {
	priority := max(l.cfg.SpacePriority, needs.priority)
	if l.Damaged() {
		// The log may have lost records. Save that fact first, because after new appends recovery may no longer detect the loss.
		// saveDamage only logs a failure, and housekeeping tries again.
		_ = l.withoutLock(func() error { l.dir.saveDamage(); return nil })
	}
	switch seg := l.segments.active(); {
	case seg == nil:
		return l.roller.createFirstActive(priority, needs.offsetsBelowEnd)
	case seg.out == nil: // the segment is idle, and its files are closed
		return l.activate(seg, priority)
	case needs.roll:
		return l.roller.prepareNextFile(priority)
	default:
		return l.roller.extend(seg, seg.size+needs.batchBytes, priority)
	}
}

// whileSwapping calls f without Log.mu and with Log.swapping set. Log.swapping is the exclusive right to remove or replace
// sealed segments. The caller holds Log.mu, and has checked that Log.swapping is not set.
//
// f is not a file operation: appends go on, and the log may roll, or begin to close or to be truncated.
func (l *Log) whileSwapping(f func()) {
	l.swapping = true
	l.mu.Unlock()
	f()
	l.mu.Lock()
	l.swapping = false
	l.changed.Broadcast()
}

// endSwap clears Log.swapping for a caller that has set it without whileSwapping, as compaction and Patch do. It takes Log.mu.
func (l *Log) endSwap() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.swapping = false
	l.changed.Broadcast()
}
