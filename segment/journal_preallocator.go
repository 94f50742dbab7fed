package segment

import (
	"time"

	"millrace/net/wait"
)

// journalPreallocator is the goroutine that creates journal files before they are needed, so that no commit waits for one.
// The journal is the log dir's write-ahead log. The writer and the checkpointer wake the goroutine. A failure is not fatal:
// while the journal has no room, logs commit directly to their segments.
type journalPreallocator struct {
	*worker
	dir *Dir

	lastFailure       wait.Moment // when creating a file last failed
	warned            bool        // the last attempt failed, so a further failure is not logged
	journalDirDurable bool        // Dir.createJournalDir has created and synced the directory of the journal
}

func (p *journalPreallocator) run() {
	defer close(p.done)
	for p.wait() {
		if p.dir.offline() == nil {
			p.allocate()
		}
	}
}

// allocateRetryDelay is the pause after a failure to create a journal file.
const allocateRetryDelay = 5 * time.Second

// canAllocate reports whether the journal may grow: there was no recent failure, and the disk is not full. The disk counts as
// full if its only free space comes from releasing the disk space reserve (space.Released).
func (p *journalPreallocator) canAllocate() bool {
	return p.lastFailure.Age() >= allocateRetryDelay && !p.dir.space.Released()
}

// allocate creates journal files while the journal needs one. Without a file, commits go directly to the segments.
func (p *journalPreallocator) allocate() {
	d := p.dir
	for d.opts.Commit != commitDirect && d.journal.NeedsFile() && p.canAllocate() {
		err := d.createJournalDir()
		if err == nil {
			err = d.journal.Prepare(d.space.HasRoom) // HasRoom keeps the journal from taking the last free space
		}
		if err != nil {
			if !p.warned {
				d.log.Warn("failed to create a journal file; commits may be slower",
					"dir", d.opts.Path, "err", err)
			}
			p.lastFailure.Mark()
		}
		p.warned = err != nil
	}
	if d.journal.NeedsFile() {
		d.checkpointer.wake() // no file was added, so have the existing ones recycled
	}
}
