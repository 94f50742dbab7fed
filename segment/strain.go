package segment

import (
	"time"

	"millrace/segment/moment"
)

// strain says whether the disk has more to commit than it gets done: then what can wait is put off.
type strain struct {
	seen moment.Moment // when it was last

	// Of the writer only.
	since time.Time     // when the window began
	from  time.Time     // up to here busy counts, while a turn is under way
	busy  time.Duration // with turns of the journal
	turns int           // that were done
	bytes int           // in them
	// carried is the load that the disk has lately kept up with, bytes/s.
	carried float64
}

const (
	strainWindow = 250 * time.Millisecond
	// strainBytes is from how many bytes in a window on the disk is under strain, if it was busy with them half of the time.
	strainBytes = 4 << 20
	// strainTurn is how long its turns have to be in the mean as well, bytes. One begins as soon as the last is done, so a steady trickle keeps
	// any disk busy; it is behind only when much gathers meanwhile.
	strainTurn = 256 << 10
	// strainRise is how many times the load has to be what the disk has lately kept up with. Else it is behind for other work, such as
	// writing what was put off before; to put off more for that would never end.
	strainRise = 2
	// Lately is about carriedLearned. While the disk is behind that fades, by half in about 5 s: who stays behind is under strain at any load.
	carriedLearned = time.Second
	carriedFades   = 8 * time.Second
	// calmAfter is how long after that it is again. What was put off then takes a while, and load often comes back.
	calmAfter = 5 * time.Second
	// longestPutOff is how long checkpoints are put off, for the sake of what a start has to read.
	longestPutOff = time.Minute
)

// deferWriteback says that committed bytes should not be written to their segments now, but left to the journal.
func (d *Dir) deferWriteback() bool {
	return d.opts.AlwaysDeferWriteback || d.strain.seen.Age() < calmAfter
}

// deferWriteback says that what the log has committed of its oldest unwritten segment is left to the journal for now. Not where commits are so
// large that they are worth a write of their own, which takes along what the journal has had until then. Under Log.mu.
func (l *Log) deferWriteback(seg *segment) bool {
	return (seg.hasJournalOnlyData() || !seg.journalOnly.fragmented && l.write.meanCommitBytes < directBytes/2) && l.dir.deferWriteback()
}

// countCommit takes in the size of a commit, bytes. Under Log.mu.
func (l *Log) countCommit(n int) { l.write.meanCommitBytes += (n - l.write.meanCommitBytes) / 8 }

// count takes in a turn of so many bytes that was done at now. Others may be under way. On the writer.
func (s *strain) count(bytes int, now time.Time) {
	s.busy += now.Sub(s.from)
	s.from = now
	s.turns++
	s.bytes += bytes
	window := now.Sub(s.since)
	if window < strainWindow {
		return
	}
	load := float64(s.bytes) / window.Seconds()
	if behind := s.busy >= window/2 && s.bytes >= max(strainBytes, s.turns*strainTurn); behind {
		s.carried -= s.carried * min(window.Seconds()/carriedFades.Seconds(), 1)
		if load >= strainRise*s.carried {
			s.seen.Mark()
		}
	} else {
		s.carried += (load - s.carried) * min(window.Seconds()/carriedLearned.Seconds(), 1)
	}
	s.since, s.busy, s.turns, s.bytes = now, 0, 0, 0
}
