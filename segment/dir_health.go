package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
)

// A log dir can be unhealthy in three ways. It is offline after an I/O error, or after its files were removed; that
// lasts until the next start. It is stalled while its disk neither completes nor fails operations, and slow while the
// disk keeps pausing; both end by themselves. This file detects those states, and also tracks whether the disk is full.
//
// The writer is the goroutine that performs a log dir's writes. Housekeeping is the log dir's periodic background work.

// Err returns why the log dir is offline, or nil.
func (d *Dir) Err() error {
	if p := d.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// offline returns Err wrapped in ErrDirOffline, or nil if the log dir is online.
func (d *Dir) offline() error {
	if err := d.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrDirOffline, err)
	}
	return nil
}

// fail takes the log dir offline, so that nothing more is acknowledged, and tells the owner of every log. No lock may
// be held.
func (d *Dir) fail(err error) {
	if d.failure.CompareAndSwap(nil, &err) {
		d.notifyFailed(err)
	}
}

// failSoon is fail for callers that hold a lock. The log dir is offline at once, and the owners are told later.
func (d *Dir) failSoon(err error) {
	if d.failure.CompareAndSwap(nil, &err) {
		go d.notifyFailed(err)
	}
}

// notifyFailed logs that the log dir is offline, wakes the goroutines that wait on its logs, and calls OnFailed of each log
// and then OnOffline.
func (d *Dir) notifyFailed(err error) {
	d.log.Error("log dir is offline; its partitions are unavailable until the broker restarts",
		"dir", d.opts.Path, "err", err)
	for _, l := range d.Logs() {
		l.mu.Lock()
		l.changed.Broadcast() // waiters check whether the log dir is offline
		l.mu.Unlock()
		l.fail(err)
	}
	if d.opts.OnOffline != nil {
		d.opts.OnOffline(err)
	}
}

// errRemoved means that a path no longer leads to the file that is being written.
var errRemoved = errors.New("removed, renamed or replaced while the broker was using it")

// checkPath returns errRemoved if path does not exist, or names a file other than the open file fd. Any other failure to
// examine the files proves nothing, and is ignored.
func checkPath(path string, fd int) error {
	var open, named unix.Stat_t
	if unix.Fstat(fd, &open) != nil {
		return nil
	}
	err := unix.Stat(path, &named)
	gone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR)
	sameFile := named.Dev == open.Dev && named.Ino == open.Ino
	replaced := err == nil && !sameFile
	if gone || replaced {
		return &os.PathError{Op: "check", Path: path, Err: errRemoved}
	}
	return nil
}

// checkFilesExist takes the log dir offline if the dir itself, or a segment that is being appended to, was removed, renamed
// or replaced by another program. Writes to such a file still succeed, but their records would be gone after a restart.
// Housekeeping calls checkFilesExist every second.
func (d *Dir) checkFilesExist() {
	if d.Err() != nil {
		return
	}
	err := checkPath(d.opts.Path, int(d.root.Fd()))
	var unlinked []*Log // the logs whose active file was deleted rather than renamed
	for _, l := range d.openLogs.list() {
		if deleted, fileErr := l.checkActiveFile(); fileErr != nil {
			err = fileErr
			if deleted {
				unlinked = append(unlinked, l)
			}
		}
	}
	if err == nil {
		return
	}
	// The rest does the same as Dir.fail, with one more step between going offline and telling the owners.
	if isFirstFailure := d.failure.CompareAndSwap(nil, &err); !isFirstFailure {
		return // whoever took the log dir offline tells the owners
	}
	// The records of a deleted file are gone, and the next start must not assign their offsets again. That start treats
	// missing records as lost only if they are below the recovery point. So move the recovery point past them. This must come
	// before notifyFailed, because OnOffline may end the process.
	for _, l := range unlinked {
		l.mu.Lock()
		l.advanceRecoveryPoint(l.end.Load())
		l.mu.Unlock()
	}
	_ = d.recoveryPoints.Write() // fails if the whole log dir is gone
	d.notifyFailed(err)
}

// checkActiveFile returns errRemoved if the path of the active segment no longer leads to its open file. deleted then
// reports whether the file was deleted rather than renamed. There is no check if the log was not appended to since the last
// one, or if the segment's file does not have its final name yet.
func (l *Log) checkActiveFile() (deleted bool, err error) {
	l.mu.Lock()
	seg := l.segments.active()
	end := l.end.Load()
	appendedSinceCheck := end != l.directory.endAtLastCheck
	var out *file // the segment's descriptor for writing; stays nil if there is nothing to check
	if seg != nil && seg.hasFinalName && appendedSinceCheck {
		out = seg.retainOut()
		l.directory.endAtLastCheck = end
	}
	l.mu.Unlock()
	if out == nil {
		return false, nil
	}
	defer out.Release()
	err = checkPath(seg.path+logSuffix, out.Fd)
	if err == nil {
		return false, nil
	}
	var st unix.Stat_t
	deleted = unix.Fstat(out.Fd, &st) == nil && st.Nlink == 0
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.canModify() || seg.dropped || seg.sealed() {
		return false, nil // the broker itself has removed or replaced it meanwhile
	}
	return deleted, err
}

// checkDirectoryExists takes the log dir offline if the partition directory has been removed. err is the result of opening
// one of the log's files; the directory is examined only if that file was missing. This covers logs whose files are closed,
// which checkFilesExist does not visit. No lock may be held.
func (l *Log) checkDirectoryExists(err error) {
	if !errors.Is(err, fs.ErrNotExist) {
		return
	}
	l.mu.Lock()
	created := !l.directory.absent() // a log gets its directory at the first append
	l.mu.Unlock()
	// The broker closes a log before it renames the directory to delete it. So if the log is still open after the Stat, the
	// broker is not the cause.
	_, statErr := os.Stat(l.path)
	if created && errors.Is(statErr, fs.ErrNotExist) && !l.isClosed() {
		l.dir.failSoon(&os.PathError{Op: "check", Path: l.path, Err: errRemoved})
	}
}

// defaultStallTimeout is the default of DirOptions.StallTimeout.
const defaultStallTimeout = 5 * time.Second

// Stalled reports whether the log dir has operations in progress and has completed none for DirOptions.StallTimeout.
func (d *Dir) Stalled() bool { return d.stalls.stalled.Load() }

// Slow reports whether the disk has recently spent most of the time in pauses that were each too short for a stall.
func (d *Dir) Slow() bool { return d.stalls.pauses.slow.Load() }

// PingWriter asks the writer for a sign of life, and reports whether it has answered the previous ping or waits for
// the disk. An idle writer answers too. PingWriter does not wait for the answer.
func (d *Dir) PingWriter() (answered bool) { return d.writer.Ping() }

// fullPeriod is how long a log dir counts as full after it has refused to grow a log. Only another attempt could show
// that there is space again, and a replica that is no longer the leader may not make one.
const fullPeriod = time.Minute

// Full reports whether a log could not be created or grown for lack of space within the last fullPeriod. It does not block.
func (d *Dir) Full() bool {
	at := d.stats.lastNoSpace.Load()
	return at != nil && time.Since(*at) < fullPeriod
}

// minTimeSinceRefusal is how much time must pass after the last refusal before the free space of the file system is
// trusted. Clients and followers repeat a refused write sooner, so a disk that is still full would have refused again.
const minTimeSinceRefusal = 5 * time.Second

// checkSpaceAgain records whether a Full log dir has ample space again. Housekeeping calls it every second.
//
// lastNoSpace points to the time of the last refusal. If there is space, checkSpaceAgain copies that pointer to
// spaceSeenAfter, and otherwise it stores nil there. The next refusal replaces lastNoSpace, so the two pointers are equal
// only while nothing has been refused since space was seen.
func (d *Dir) checkSpaceAgain() {
	refusal := d.stats.lastNoSpace.Load()
	hasSpace := d.Full() && refusal != nil && time.Since(*refusal) >= minTimeSinceRefusal && d.space.Ample()
	if hasSpace {
		d.stats.spaceSeenAfter.Store(refusal)
	} else {
		d.stats.spaceSeenAfter.Store(nil)
	}
}

// HasSpaceAgain reports whether checkSpaceAgain has seen space in a log dir that is still Full, and for how much longer the
// log dir will count as full. It does not block.
func (d *Dir) HasSpaceAgain() (left time.Duration, ok bool) {
	refusal := d.stats.lastNoSpace.Load()
	sawSpaceSince := refusal != nil && refusal == d.stats.spaceSeenAfter.Load()
	if !sawSpaceSince {
		return 0, false
	}
	left = fullPeriod - time.Since(*refusal)
	return left, left > 0
}

// noteFull records that something was just refused for lack of space, which makes the log dir Full.
func (d *Dir) noteFull() {
	d.stats.lastNoSpace.Store(new(time.Now()))
}

// stallDetector counts the file operations of a log dir and the jobs of its background file worker. It watches them and
// the writer for progress. It has a goroutine of its own because every other goroutine of the log dir may be
// stuck in a system call.
type stallDetector struct {
	*worker
	begunOps, endedOps atomic.Int64 // totals of the operations and jobs; see track
	stalled            atomic.Bool
	pauses             pauseMeter // decides whether the log dir is Slow
}

// track counts an operation until the returned function is called.
func (s *stallDetector) track() (end func()) {
	s.begunOps.Add(1)
	return func() { s.endedOps.Add(1) }
}

// stallSamples is how many times progress is sampled per DirOptions.StallTimeout. Counting samples rather than time means
// that a pause of the whole process does not count as a stall.
const stallSamples = 10

// run is the detector's goroutine. It marks the log dir as stalled after stallSamples samples in a row without progress, until the
// next sample with progress. A log dir that has nothing to do counts as making progress.
func (s *stallDetector) run(d *Dir) {
	defer close(s.done)
	interval := d.opts.StallTimeout / stallSamples
	var lastWrites, lastEnded int64
	stuckSamples := 0 // the number of samples in a row without progress
	for range wait.Ticks(s.quit, interval) {
		s.reviewPauses(d)
		ended := s.endedOps.Load()
		writes := d.stats.Writes.Load()
		jobsRunning := s.begunOps.Load() - ended
		writesInFlight := d.stats.InFlight.Load()
		writeCompleted := writes != lastWrites
		jobsStuck := jobsRunning != 0 && ended == lastEnded
		// Not every job needs the disk, so jobs count as progress only while no write is in flight.
		progress := writeCompleted || (writesInFlight == 0 && !jobsStuck)
		lastWrites, lastEnded = writes, ended
		if progress {
			if s.stalled.Swap(false) {
				d.log.Info("log dir is no longer stalled", "dir", d.opts.Path, "duration", time.Duration(stuckSamples)*interval)
			}
			stuckSamples = 0
			continue
		}
		stuckSamples++
		if stuckSamples == stallSamples {
			d.stats.Stalls.Add(1)
			s.stalled.Store(true)
			d.log.Error("log dir is stalled: its disk completes no operations, and writes to its partitions time out",
				"dir", d.opts.Path, "operations", jobsRunning+writesInFlight, "timeout", d.opts.StallTimeout)
		}
	}
}

// reviewPauses updates whether the log dir is Slow, and logs a change.
func (s *stallDetector) reviewPauses(d *Dir) {
	if changed := s.pauses.sample(d.opts.StallTimeout); !changed {
		return
	}
	if d.Slow() {
		d.log.Warn("log dir is slow: its disk completes no write for most of the time", "dir", d.opts.Path)
	} else {
		d.log.Info("log dir is no longer slow", "dir", d.opts.Path)
	}
}
