package cold

import (
	"sync/atomic"
	"time"

	"millrace/segment/moment"
)

const (
	// wantedFor is how long after a commit others count as waiting for the disk.
	wantedFor = 5 * time.Millisecond
	// politeCut is how much is read at a time then from a disk that is not quick, bytes.
	politeCut = 512 << 10
	// pauseShare is how many times as long as a whole block beside commits the pause after it is; after a cut it is as long.
	pauseShare = 3
	// longestPause bounds the pauses.
	longestPause = 5 * time.Millisecond
	// calmAfter is how long after a commit another may come any time.
	calmAfter = time.Second
	// busyAfter is how long after a commit the kernel should not read on by itself, where it reads far.
	busyAfter = 250 * time.Millisecond
	// longestWait is for a turn to read. A disk may try for seconds to read what it cannot, and others do not wait for that.
	longestWait = 250 * time.Millisecond
)

// Disk is how reading gives way to commits in the same log dir. A reader that catches up takes all that the disk gives, and each commit
// then waits behind several reads. So for a while after a commit there is one large read at a time; and while there are commits it is one
// that does not take long, with a pause after it.
type Disk struct {
	commits atomic.Int64  // under way
	last    moment.Moment // when one ended
	turn    chan struct{} // has something in it while somebody reads
	readsOn bool          // it has, or may have, a LongReadAhead
	reads   atomic.Int64  // of whole blocks, under way
	pace    pace
	wake    *wake // nil: what was read stays
}

// NewDisk is the disk that dir is on.
func NewDisk(dir string) *Disk {
	a := ReadAheadOf(dir)
	d := &Disk{turn: make(chan struct{}, 1), readsOn: a.Setting == "" || a.KiB >= LongReadAhead}
	if returnsFreeMemory() {
		d.wake = new(wake)
	}
	return d
}

// CommitBegins says that somebody waits for a write to the disk, until CommitEnds.
func (d *Disk) CommitBegins() { d.commits.Add(1) }

// CommitEnds says that it is done.
func (d *Disk) CommitEnds() {
	d.last.Mark()
	d.commits.Add(-1)
}

// Wanted says whether there is a commit, or was a moment ago.
func (d *Disk) Wanted(ago time.Duration) bool {
	return d.commits.Load() > 0 || d.last.Age() <= ago
}

// inTurn has read called when no other read is under way that was called so. Beside commits it is to be polite. It says whether
// it has read a whole block.
func (d *Disk) inTurn(read func(polite bool) (asBlock bool)) {
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-time.After(longestWait):
	}
	polite, began := d.Wanted(wantedFor), time.Now()
	share := time.Duration(1)
	if read(polite) {
		share = pauseShare
	}
	if polite {
		time.Sleep(min(share*time.Since(began), longestPause))
	}
}
