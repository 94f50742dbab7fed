package replication

import (
	"fmt"

	"millrace/segment"
)

// A Swap replaces a partition's log with a log in another log dir that has the same records. Appends are blocked from
// BeginSwap until Finish, Abort or Fail, so a Swap must be short. Reads continue.
type Swap struct{ p *Partition }

// BeginSwap blocks appends. It returns ErrNotLeader if the partition has been deleted. The caller must keep the
// partition from being deleted concurrently.
func (p *Partition) BeginSwap() (*Swap, error) {
	if _, isLeader := p.role(); !isLeader {
		return nil, ErrNotLeader
	}
	p.startMu.Lock()
	p.appendMu.Lock()
	return &Swap{p}, nil
}

// Abort unblocks appends and keeps the old log.
func (s *Swap) Abort() {
	s.p.appendMu.Unlock()
	s.p.startMu.Unlock()
}

// Fail takes the partition offline until it is opened again. Use it when the valid log is unknown or cannot be opened.
func (s *Swap) Fail(err error) {
	s.p.swapErr.Store(&err)
	s.Abort()
	s.p.fail(err)
}

// Finish opens the partition's log in dir, makes it the current one and unblocks appends. It returns the old log, which
// the caller must delete; reads that are still using the old log continue in the new one. If the new log cannot be
// opened, Finish calls Fail.
func (s *Swap) Finish(dir *segment.Dir, cfg segment.LogConfig) (old *segment.Log, err error) {
	p := s.p
	was := p.log.Load()
	next, err := p.openLog(dir, cfg)
	if err == nil && next.LogEndOffset() != was.LogEndOffset() {
		err = fmt.Errorf("log of %s-%d in %s ends at offset %d, but the log that it replaces ends at %d",
			p.Topic, p.Index, dir.Path(), next.LogEndOffset(), was.LogEndOffset())
	}
	if err != nil {
		s.Fail(err)
		return nil, err
	}
	p.log.Store(next)
	p.waiters.retire(was)
	s.Abort()
	p.onDurable(next.DurableOffset())
	return was.Log, nil
}
