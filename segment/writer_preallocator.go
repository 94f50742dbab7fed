package segment

import (
	"time"

	"millrace/segment/moment"
)

// journalPreallocator is the dir's goroutine that makes journal files before they are needed, which may take writing them.
type journalPreallocator struct {
	dir      *Dir
	notifier notifier
	quit     chan struct{}
	done     chan struct{}

	failed moment.Moment // when a file could not be made
	warned bool          // the log says so
}

func newJournalPreallocator(d *Dir) *journalPreallocator {
	return &journalPreallocator{dir: d, notifier: newNotifier(), quit: make(chan struct{}), done: make(chan struct{})}
}

func (s *journalPreallocator) run() {
	defer close(s.done)
	for s.notifier.wait(s.quit) {
		if s.dir.offline() == nil {
			s.allocate()
		}
	}
}

// allocateRetryDelay is when a journal file that could not be made is tried again.
const allocateRetryDelay = 5 * time.Second

// canAllocate says that nothing speaks against another journal file.
func (s *journalPreallocator) canAllocate() bool {
	return s.failed.Age() >= allocateRetryDelay && !s.dir.space.Released()
}

// allocate makes journal files as long as one is wanting. Without one commits go to the segments.
func (s *journalPreallocator) allocate() {
	d := s.dir
	for d.opts.Commit != commitDirect && d.journal.NeedsFile() && s.canAllocate() {
		hurry := func() bool { return d.deferWriteback() || d.backpressure.Stalled() }
		rest := func(t time.Duration) bool { return !hurry() && pause(s.quit, t) && !hurry() }
		err := d.journal.Prepare(d.space.HasRoom, rest) // logs need what is left
		if err != nil {
			if !s.warned {
				d.log.Warn("no journal file; commits go to the segments", "dir", d.opts.Path, "err", err)
			}
			s.failed.Mark()
		}
		s.warned = err != nil
		if d.writer != nil {
			d.writer.wake() // logs may wait for the file
		}
	}
	if d.journal.NeedsFile() {
		d.checkpointer.notifier.wake() // it has to do with the files there are
	}
}

func (s *journalPreallocator) close() {
	close(s.quit)
	<-s.done
}
