package segment

// Each segment has four positions:
//
//	0 <= flushed <= written <= durablePos <= size
//
//	below flushed           in the file and on disk
//	flushed to written      in the file, maybe not on disk; also in the journal
//	written to durablePos   committed in the journal, and still in slabs
//	durablePos to size      appended to slabs, not committed
//
// A commit advances durablePos, either through the journal or by a direct write to the segment, which also advances
// written. A write-back advances written to durablePos. A checkpoint (checkpoint.go) advances flushed to written.

// commitPath is the kind of operation that the writer performs for a log.
type commitPath int8

const (
	noCommit   commitPath = iota
	viaSegment            // a direct commit: one durable write to the segment
	viaJournal            // an entry in a commit group
	writeback             // a non-durable write of committed bytes to the segment
)

// Values of DirOptions.Commit.
const (
	commitAuto    = "auto"
	commitDirect  = "direct"
	commitJournal = "journal"
)

const (
	// directBytes is the commit size from which a log writes directly to its segment. A direct write costs a flush and
	// an extent conversion; the journal costs a copy and a second write. Broker CPU time with 16 partitions was 0.8
	// s/GB with this value, 1.0 with 256 KiB and 1.2 with the journal only.
	directBytes = 64 << 10
	// writebackBytes is how many journaled bytes a log collects before they are written back.
	writebackBytes = 256 << 10
	// maxWritebackBytes limits the size of one write-back, so that it does not delay commits for long.
	maxWritebackBytes = 1 << 20
)

// commitPathFor chooses how to commit the next bytes of the log. It returns noCommit if there are none or if the commit
// must wait. Only the writer may call it, with Log.mu held.
func (w *writer) commitPathFor(l *committer) commitPath {
	seg, groupBytes := l.next()
	if seg == nil {
		return noCommit
	}
	mode, small := w.dir.opts.Commit, seg.size-seg.durablePos < directBytes
	if mode == commitJournal || mode == commitAuto && small {
		if groupBytes <= min(w.pass.journalRoom, maxGroupBytes) {
			return viaJournal
		}
		// Until these have made room, the log writes to its segment.
		w.dir.preallocator.wake()
		w.dir.checkpointer.wake()
	}
	return l.directPath(seg)
}

// writerMayFlush reports whether no other goroutine is flushing the segment's file. file.flush submits the log again
// when it is done. Log.mu must be held.
func (s *segment) writerMayFlush() bool { return s.out == nil || !s.out.flushWanted }

// buffered reports whether the log dir uses buffered I/O. A durable write then also receives the errors of earlier
// writes to the file, as a flush does. With direct I/O it receives only its own.
func (d *Dir) buffered() bool { return d.directFlag == 0 }
