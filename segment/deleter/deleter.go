package deleter

import (
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/segment/iosched"
	"millrace/segment/vfs"
)

const (
	// retryDelay is the pause before a deletion is tried again.
	retryDelay = time.Second
	// A large file is truncated in steps before it is unlinked, but not while a reader has it open. maxInUseWait is how
	// long in total a deletion waits for the readers. After that the file is unlinked without being truncated.
	maxInUseWait = time.Minute
)

var (
	errClosed = errors.New("deleter is closed")
	errInUse  = errors.New("file is open for reading")
)

// Options configures a Deleter.
type Options struct {
	FS     vfs.FS
	Queue  *iosched.Queue // each truncation and removal waits here, so that it does not delay commits
	Logger *slog.Logger
	// AppendedBytes returns the number of bytes that were appended to the log dir so far. The Deleter truncates in
	// larger steps while that number grows quickly, so that deletion keeps up with appends.
	AppendedBytes func() int64
	// OwnsFile reports whether a file name is one of the caller's. When a scheduled path is a symbolic link to a
	// directory, only such files are deleted from that directory, which may be the root of a disk or hold other data.
	OwnsFile func(name string) bool
	// OnExpedited is called after Deleter.Expedite, once everything that was scheduled is deleted. It must not block.
	OnExpedited func()
}

// Deleter deletes the files of one log dir.
type Deleter struct {
	opts Options
	quit chan struct{} // closed by Close
	wake chan struct{} // makes the goroutine look for due jobs; capacity 1
	done chan struct{} // closed when the goroutine has ended

	// appendedAtStep is Options.AppendedBytes at the last truncation or removal, or when the goroutine woke up. The more bytes
	// were appended since then, the more the next truncation frees. Only the Deleter's goroutine uses it.
	appendedAtStep int64

	mu        sync.Mutex
	expedited atomic.Bool // Expedite is in effect: ignore delays and Options.Queue; written under mu
	jobs      []*job      // all scheduled jobs, including the one in progress
}

// job is a set of paths that are due at the same time.
type job struct {
	due      time.Time
	firstTry time.Time // start of maxInUseWait; zero before the first attempt
	paths    []string
}

// Start starts a Deleter.
func Start(o Options) *Deleter {
	d := &Deleter{opts: o, quit: make(chan struct{}), wake: make(chan struct{}, 1), done: make(chan struct{})}
	go d.run()
	return d
}

// Schedule deletes the paths, with everything in them, after the delay. The files must not be opened again, but a
// reader that has one open can go on reading it.
func (d *Deleter) Schedule(delay time.Duration, paths ...string) {
	if len(paths) == 0 {
		return
	}
	d.mu.Lock()
	d.jobs = append(d.jobs, &job{due: time.Now().Add(delay), paths: paths})
	d.mu.Unlock()
	wait.Wake(d.wake)
}

// Expedite deletes everything that is scheduled as fast as possible, regardless of delays. It is for a full disk.
func (d *Deleter) Expedite() {
	d.mu.Lock()
	d.expedited.Store(true)
	d.mu.Unlock()
	wait.Wake(d.wake)
}

// Close stops the Deleter after its current step. Paths that are still scheduled stay on disk.
func (d *Deleter) Close() {
	close(d.quit)
	<-d.done
}

// PendingDirs returns the set of directories that directly contain a scheduled path.
func (d *Deleter) PendingDirs() map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	dirs := map[string]bool{}
	for _, j := range d.jobs {
		for _, path := range j.paths {
			dirs[filepath.Dir(path)] = true
		}
	}
	return dirs
}

// UntilNextDue returns the time until the next deletion is due, but at most an hour.
func (d *Deleter) UntilNextDue() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := time.Hour
	for _, j := range d.jobs {
		next = min(next, time.Until(j.due))
	}
	return max(next, 0)
}

func (d *Deleter) run() {
	defer close(d.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-d.quit:
			return
		case <-d.wake:
		case <-timer.C:
		}
		d.appendedAtStep = d.opts.AppendedBytes()
		for j := d.dueJob(); j != nil; j = d.dueJob() {
			if d.runJob(j) != nil { // the Deleter is closing
				return
			}
		}
		timer.Reset(d.UntilNextDue())
	}
}

// dueJob returns a job that is due, or nil if there is none. After Expedite all jobs are due. Once no job is left, dueJob
// also clears d.expedited and calls OnExpedited.
func (d *Deleter) dueJob() *job {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	expedited := d.expedited.Load()
	for _, j := range d.jobs {
		if expedited || !j.due.After(now) {
			return j
		}
	}
	if expedited {
		d.expedited.Store(false)
		d.opts.OnExpedited()
	}
	return nil
}

// runJob deletes the paths of a job, and postpones those with open files. Its only error is errClosed.
func (d *Deleter) runJob(j *job) error {
	if j.firstTry.IsZero() {
		j.firstTry = time.Now()
	}
	mayPostpone := time.Since(j.firstTry) < maxInUseWait
	var left []string // the paths that remain to be deleted
	defer func() { d.reschedule(j, left) }()
	for i, path := range j.paths {
		// First truncate the large files in steps. shrink skips a file that a reader has open, and returns errInUse. Its only
		// other error is errClosed.
		switch err := d.shrink(path); {
		case errors.Is(err, errClosed):
			left = append(left, j.paths[i:]...)
			return errClosed
		case errors.Is(err, errInUse) && mayPostpone && !d.expedited.Load():
			left = append(left, path) // the job tries it again after retryDelay
			continue
		}
		// Then remove the path, even if a file is still open. If step returns errClosed, it has still run the removal.
		if err := d.step(func() { d.removeOrRetry(path) }); err != nil {
			left = append(left, j.paths[i+1:]...)
			return err
		}
		// The removal has freed space too. Without this, a backlog of small files would add up to one large truncation.
		d.appendedAtStep = d.opts.AppendedBytes()
	}
	return nil
}

// removeOrRetry removes a path. If that fails for lack of file descriptors, it schedules the path again. A symbolic link
// to a directory is not scheduled again, because by the time of the retry that directory may belong to another partition.
func (d *Deleter) removeOrRetry(path string) {
	_, linked := vfs.LinkedDir(path)
	if err := d.remove(path); vfs.IsOutOfFiles(err) && !linked {
		// Use a timer instead of Schedule(retryDelay, path). After Expedite, Schedule's delay is ignored, and the retry would spin.
		time.AfterFunc(retryDelay, func() { d.Schedule(0, path) })
	} else if err != nil {
		d.opts.Logger.Warn("failed to remove deleted file; will retry at the next start", "file", path, "err", err)
	}
}

// reschedule makes the job due again after retryDelay, with the paths that are left. If there are none, it removes the job.
func (d *Deleter) reschedule(j *job, left []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	j.paths = left
	j.due = time.Now().Add(retryDelay)
	if len(left) == 0 {
		d.jobs = slices.DeleteFunc(d.jobs, func(other *job) bool { return other == j })
	}
}

// step calls op, which is one truncation or removal, when Options.Queue allows it, or at once after Expedite. Afterwards
// it returns errClosed if the Deleter is closing.
func (d *Deleter) step(op func()) error {
	if d.expedited.Load() {
		op()
	} else {
		d.opts.Queue.Do(op)
	}
	if wait.IsClosed(d.quit) {
		return errClosed
	}
	return nil
}
