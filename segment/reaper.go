package segment

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/cold"
)

const (
	// ebbStep is how much a file shrinks by at a time, bytes, where it may be in the page cache. Not less than a folio may be with pages of
	// ebbPage: one that loses a part is cleared there, though a socket may still send from it.
	ebbStep = 2 << 20
	ebbPage = 4096
	// ebbFrom is the size from which a file shrinks before it is removed, bytes.
	ebbFrom = 4 * ebbStep
	// readAgain is how long a file is left alone that somebody reads, and readLongest for how long in all.
	readAgain   = time.Second
	readLongest = time.Minute
	// leastBreath is the shortest pause that is worth it: a thread that sleeps wakes up late.
	leastBreath = time.Millisecond
)

// reaper removes files at their time, on a goroutine of its own.
//
// A file system that removes a large file gives all of its blocks back in one go, and tells the device where it is mounted with
// "discard". Every commit on that disk waits meanwhile: 50 to 250 ms for 256 MB. So a large file shrinks first, step by step,
// with a pause after each that is as long as the step took.
type reaper struct {
	dir   *Dir
	quit  chan struct{}
	wake  chan struct{} // capacity 1
	done  chan struct{}
	hasty atomic.Bool   // the disk is full: all of it, now. Set and cleared under mu
	owed  time.Duration // pauses that were too short to be made

	mu     sync.Mutex
	doomed []*doomed // until they are gone
}

// doomed are files to be removed at a time.
type doomed struct {
	at    time.Time
	since time.Time // when it was first tried
	paths []string  // each with all that is in it
}

func startReaper(d *Dir) *reaper {
	r := &reaper{dir: d, quit: make(chan struct{}), wake: make(chan struct{}, 1), done: make(chan struct{})}
	go r.run()
	return r
}

// doom has files removed after a delay. Nobody opens them any more; who has them open may go on reading.
func (r *reaper) doom(delay time.Duration, paths ...string) {
	if len(paths) == 0 {
		return
	}
	r.mu.Lock()
	r.doomed = append(r.doomed, &doomed{at: time.Now().Add(delay), paths: paths})
	r.mu.Unlock()
	r.ring()
}

// hurry has everything removed as fast as it can be, whatever its time.
func (r *reaper) hurry() {
	r.mu.Lock()
	r.hasty.Store(true)
	r.mu.Unlock()
	r.ring()
}

func (r *reaper) ring() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// close ends the work where it is; the next start removes the rest.
func (r *reaper) close() {
	close(r.quit)
	<-r.done
}

func (r *reaper) run() {
	defer close(r.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-r.quit:
			return
		case <-r.wake:
		case <-timer.C:
		}
		for d := r.ripe(); d != nil; d = r.ripe() {
			if !r.remove(d) {
				return
			}
		}
		timer.Reset(r.next())
	}
}

// ripe is something that is due, nil if nothing is. That ends the haste: who waits for space is told.
func (r *reaper) ripe() *doomed {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, all := time.Now(), r.hasty.Load()
	for _, d := range r.doomed {
		if all || !d.at.After(now) {
			return d
		}
	}
	if all {
		r.hasty.Store(false)
		r.dir.housekeeping.wakeUp()
	}
	return nil
}

// next is the time until something is due.
func (r *reaper) next() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	wait := time.Hour
	for _, d := range r.doomed {
		wait = min(wait, time.Until(d.at))
	}
	return max(wait, 0)
}

// doomedIn is the directories with files that are still to be removed.
func (r *reaper) doomedIn() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	in := map[string]bool{}
	for _, d := range r.doomed {
		for _, p := range d.paths {
			in[filepath.Dir(p)] = true
		}
	}
	return in
}

// remove removes what is due, and puts off what is being read. False: the dir is being closed. What cannot be removed is tried
// again at the next start.
func (r *reaper) remove(d *doomed) bool {
	if d.since.IsZero() {
		d.since = time.Now()
	}
	patient := time.Since(d.since) < readLongest
	var read []string
	for i, path := range d.paths {
		switch err := r.shrink(path); {
		case errors.Is(err, errStopping):
			r.keep(d, append(read, d.paths[i:]...))
			return false
		case errors.Is(err, errRead) && patient && !r.hasty.Load():
			read = append(read, path)
			continue
		}
		began := time.Now()
		if err := r.dir.disk.RemoveAll(path); err != nil {
			r.dir.log.Warn("deleted file not removed", "file", path, "err", err)
		}
		if !r.breathe(time.Since(began)) {
			r.keep(d, append(read, d.paths[i+1:]...))
			return false
		}
	}
	r.keep(d, read)
	return true
}

// keep says which of the files are still there, and has them looked at again.
func (r *reaper) keep(d *doomed, paths []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d.paths, d.at = paths, time.Now().Add(readAgain)
	if len(paths) == 0 {
		r.doomed = slices.DeleteFunc(r.doomed, func(o *doomed) bool { return o == d })
	}
}

var (
	errStopping = errors.New("the log dir is being closed")
	errRead     = errors.New("somebody reads the file")
)

// shrink makes large files in path small. errRead: all but those that are being read.
func (r *reaper) shrink(path string) error {
	var read error
	err := filepath.WalkDir(path, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil // removing it says what is wrong
		}
		info, err := e.Info()
		if err != nil || !info.Mode().IsRegular() || info.Size() < ebbFrom || r.hasty.Load() || os.Getpagesize() > ebbPage {
			return nil
		}
		if err = r.ebb(path, info.Size()); errors.Is(err, errRead) {
			read, err = err, nil
		}
		return err
	})
	return errors.Join(err, read)
}

// ebb shrinks a file to nothing, if nobody else has a use for its content.
func (r *reaper) ebb(path string, size int64) error {
	disk := r.dir.disk
	fd, err := disk.Open(path, unix.O_WRONLY)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Nlink != 1 {
		return nil // somebody keeps a copy by another name
	}
	if alone, err := openOnlyHere(fd); err != nil {
		return nil
	} else if !alone {
		return errRead
	}
	for size > 0 && !r.hasty.Load() {
		took := r.dir.chores.do(func(small bool) {
			to := (size - 1) &^ (ebbStep - 1)
			if small && cold.Evict(fd, to, to+ebbStep) { // there is no folio to lose a part
				to = (size - 1) &^ (smallShrink - 1)
			}
			size, err = to, disk.Truncate(fd, to)
		})
		if err != nil {
			return nil
		}
		if !r.breathe(took) {
			return errStopping
		}
	}
	return nil
}

// openOnlyHere says that fd, open for writing, is the only open descriptor of its file: only then does the system grant a lease
// for writing. An error says that it cannot tell.
func openOnlyHere(fd int) (bool, error) {
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK)
	if errors.Is(err, unix.EAGAIN) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil, err
}

// breathe leaves the disk to others for as long as it was used. False: the dir is being closed.
func (r *reaper) breathe(took time.Duration) bool {
	select {
	case <-r.quit:
		return false
	default:
	}
	if r.hasty.Load() {
		r.owed = 0
		return true
	}
	if r.owed += min(took, 100*time.Millisecond); r.owed >= leastBreath {
		time.Sleep(r.owed)
		r.owed = 0
	}
	return true
}
