package segment

import (
	"millrace/segment/invariant"
	"millrace/segment/space"
)

// Event loops take Log.mu, so no goroutine may call the file system while it holds Log.mu: one hung disk would stop
// every connection. Work that opens, extends, rolls or closes the last segment is a file operation instead. A log runs
// one at a time. The operation releases Log.mu around its system calls, and until it ends
//
//   - appends return ErrWouldBlock,
//   - truncation, deletion, closing, retention and index rebuilds wait, and
//   - reads and the writer continue.

// maxFileOps is how many file operations of a log dir may be in system calls at once. Each of them occupies a thread
// for as long as the disk hangs.
const maxFileOps = 16

// fileOpState is the state of a log's file operations. Guarded by Log.mu.
type fileOpState struct {
	running bool
	// wanted is what the last append that returned ErrWouldBlock lacked. AwaitAppends provides it.
	wanted appendNeeds
	// err is why AwaitAppends failed to do so. The next append that lacks something returns it.
	err         error
	errPriority space.Priority // of the batch that caused err; a higher one may still get space
}

// appendNeeds describes a batch that cannot be appended without a file operation. The zero value needs nothing.
type appendNeeds struct {
	batchBytes int64
	roll       bool           // the batch belongs in the next segment
	priority   space.Priority // of the batch, whatever that of its log
	below      int64          // how far below the log end offset the first segment must begin; see AppendAsFollower
}

// request records what an append lacks, and returns the error for that append. It never replaces the needs of a batch with
// a higher priority. Otherwise producers, which keep retrying on a full disk, would starve a transaction marker.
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
// with withoutLock, so the caller must check the state of the log again afterwards.
func (l *Log) runFileOp(op func() error) error {
	invariant.Check(!l.fileOp.running, "a second file operation began")
	if !l.canMaintain() {
		return l.notMaintainable()
	}
	l.fileOp.running = true
	err := op()
	l.fileOp.running = false
	l.changed.Broadcast()
	return err
}

// notMaintainable returns the reason why canMaintain is false.
func (l *Log) notMaintainable() error {
	if err := l.dir.offline(); err != nil {
		return err
	}
	if l.lifecycle.stopping() {
		return ErrClosed
	}
	return ErrWouldBlock
}

// withoutLock releases Log.mu while it calls f. Only a file operation may call it.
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
	if needs.batchBytes > 0 && l.canMaintain() {
		l.fileOp.err = l.runFileOp(func() error { return l.prepareAppend(needs) })
		l.fileOp.errPriority = needs.priority
	}
}

// prepareAppend takes the next step towards appending a batch. It is a file operation.
func (l *Log) prepareAppend(needs appendNeeds) error {
	priority := max(l.cfg.SpacePriority, needs.priority)
	if l.Damaged() { // store the damage first: after new appends, recovery may no longer detect it
		_ = l.withoutLock(func() error { l.dir.saveDamage(); return nil })
	}
	switch seg := l.segments.active(); {
	case seg == nil:
		return l.roller.createFirstActive(priority, needs.below)
	case seg.out == nil:
		return l.activate(seg, priority)
	case needs.roll:
		return l.roller.prepareNextFile(priority)
	default:
		return l.roller.extend(seg, seg.size+needs.batchBytes, priority)
	}
}

// whileSwapping releases Log.mu while it calls f. No other goroutine removes or replaces segments in the meantime, but
// the log may roll, or begin to close or to be truncated.
func (l *Log) whileSwapping(f func()) {
	l.swapping = true
	l.mu.Unlock()
	f()
	l.mu.Lock()
	l.swapping = false
	l.changed.Broadcast()
}

func (l *Log) endSwap() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.swapping = false
	l.changed.Broadcast()
}
