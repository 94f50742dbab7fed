package replication

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"millrace/replication/isr"
	"millrace/segment"
)

// ErrLogTruncated means that a copy of a log is useless, because the log has been truncated or restarted (emptied).
var ErrLogTruncated = errors.New("the log was truncated while it was being copied")

// logChanges coordinates the changes to a partition's log that wait for the disk. Event loops never take its locks.
type logChanges struct {
	// startMu is held while a leader raises its log start offset, and endMu while a follower or the restore of a backup
	// appends. A truncation holds both, and so does a Swap, which replaces the log.
	startMu, endMu sync.Mutex
	// truncations is incremented under both locks, at the end of each truncation or restart. A restart discards all records
	// and makes the log begin at a given offset.
	truncations atomic.Uint64
	// unblocked lets the callers of Partition.Await share one wait for the end of these changes.
	unblocked unblockWait
}

func (c *logChanges) lock() {
	c.startMu.Lock()
	c.endMu.Lock()
}

func (c *logChanges) unlock() {
	c.endMu.Unlock()
	c.startMu.Unlock()
}

// settledLog waits for the end of any Swap, truncation or append as a follower, and returns the log.
func (p *Partition) settledLog() *segment.Log {
	p.changes.endMu.Lock()
	defer p.changes.endMu.Unlock()
	return p.Log()
}

// finalLog returns the log of a partition on which Stop has been called. No new Swap can begin then, so the log is never
// replaced again. Unlike settledLog, it waits only if a Swap is in progress.
func (p *Partition) finalLog() *segment.Log {
	p.mu.Lock()
	swapping := p.swapping
	p.mu.Unlock()
	if swapping {
		return p.settledLog()
	}
	return p.Log()
}

// Truncations counts the truncations and restarts of the log since the partition was opened. A copy of the log is valid
// only as long as the count has the value that it had before the copy began.
func (p *Partition) Truncations() uint64 { return p.changes.truncations.Load() }

// A Swap is the last step of moving a replica to another log dir. The caller has copied the log while it was in use. It
// then calls BeginSwap, completes ("seals") the copy, and calls Finish to replace the log with the copy.
//
// The log does not change from BeginSwap until Finish, Abort or Fail, so a Swap must be short: a leader's appends wait,
// and a follower drops its subscription if records arrive. Reads and changes of the role continue.
type Swap struct{ p *Partition }

// BeginSwap blocks changes to the log. truncations is the result of Truncations from before the copy began. The errors
// are ErrLogTruncated, and isr.ErrNotLeader if the partition has been stopped.
//
// BeginSwap waits for a truncation in progress; deleting the partition ends that truncation. Once a Swap has begun,
// Delete waits for its end.
func (p *Partition) BeginSwap(truncations uint64) (*Swap, error) {
	p.changes.lock()
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	switch {
	case p.life == closed || p.life == offline: // but not logFailed: a Swap may replace a log that has failed
		err = p.errorForClient(isr.ErrNotLeader)
	case truncations != p.Truncations():
		err = ErrLogTruncated
	default:
		p.swapping = true
		return &Swap{p}, nil // p.changes stays locked until Swap.end
	}
	p.changes.unlock()
	return nil, err
}

// Abort unblocks changes and keeps the old log.
func (s *Swap) Abort() {
	s.p.mu.Lock()
	s.end()
}

// end ends the swap. p.mu must be held, and is released.
func (s *Swap) end() {
	s.p.swapping = false
	s.p.changes.unlock() // locked by BeginSwap
	s.p.unlock()         // releases p.mu, and then runs the callbacks that were queued under it
}

// Fail takes the partition offline until it is opened again. Use it when the valid log is unknown or cannot be opened.
func (s *Swap) Fail(err error) {
	s.p.mu.Lock()
	s.p.offlineErr.Store(&err)
	s.p.stop(offline, err)
	s.end()
}

// Finish opens the partition's log in dir, makes it the current one and unblocks changes. It returns the old log, which
// the caller must delete; reads that are still using the old log continue in the new one. If the new log cannot be
// opened, or is not a valid copy, Finish calls Fail. It also deletes a corrupt copy of a log that is still intact.
func (s *Swap) Finish(dir *segment.Dir, cfg segment.LogConfig) (old *segment.Log, err error) {
	p := s.p
	old = p.Log()
	next, err := p.openLog(dir, cfg)
	if err == nil && next.Log.LogEndOffset() != old.LogEndOffset() {
		err = fmt.Errorf("log of %s in %s ends at offset %d, but the log that it replaces ends at %d",
			p, dir.Path(), next.Log.LogEndOffset(), old.LogEndOffset())
	}
	if err == nil && next.Log.Corrupt() && !old.Corrupt() {
		err = fmt.Errorf("the copy of %s in %s is corrupt; the original is in %s", p, dir.Path(), old.Dir().Path())
		if old.Dir().Err() == nil {
			// The next start would prefer the copy, because the metadata already names the copy's log dir.
			err = errors.Join(err, next.Log.Delete())
		}
	}
	if err != nil {
		s.Fail(err)
		return nil, err
	}
	// Make the new log current. Give it the state that the copy lacks: what the old log had only in memory, and what has
	// changed since the copy was sealed.
	p.mu.Lock()
	defer s.end() // releases p.mu too

	next.Log.SetHighWatermark(p.highWatermark.Load()) // before readers see it, so that the last stable offset does not go back
	p.log.Store(next)
	p.limitRetention() // keeps the records that tiered storage and lagging followers still need
	next.Log.SetReplicated(len(p.replica.State().Replicas) > 1)
	if start := old.LogStartOffset(); start > next.Log.LogStartOffset() {
		p.followLogStart(start) // the old log's start offset has risen since the copy was sealed
	}
	if p.replica.Role() == isr.Leader {
		// The epoch may have begun after the copy was sealed. If this fails, the next append begins the epoch.
		_ = p.beginEpoch(p.LeaderEpoch())
	}
	// Tell the state machine, p.replica, about the new log, and carry out the actions that it returns. If the old log had
	// failed, the replica can now work again.
	e := p.newEvent()
	if p.life == logFailed {
		lifecycleTransitions.Move(&p.life, running)
		p.act(e, p.replica.Resume(e.actions, e.now))
	} else {
		p.act(e, p.replica.LogAdvanced(e.actions, e.now))
	}
	// The new log's callbacks were ignored until it was current, so look for a failure or corruption that came earlier.
	p.stopIfLogFailed()
	p.startRepair()
	return old, nil
}
