package segment

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"
)

// replayedFile says where logs have to reach that a start after damage to the journal has not settled yet. It has the format of a
// checkpoint, with names of partition directories.
const replayedFile = ".millrace_replayed"

// replayed is up to which offset the journal had records of logs that were not opened since, by the names of their
// directories. A log's bytes are in the journal only if all before them are durable: what is missing below that offset was
// acknowledged. It is no recovery point: above that, each batch has to be checked.
//
// Nothing is missing as long as the journal is whole. Where it was damaged, a start that is killed before it has settled the logs
// leaves the offsets to the next one: they are the only sign that what lies behind the damage counts.
type replayed struct {
	*offsetCheckpoint
	kept atomic.Bool // some are on the disk
}

// load takes over what a start that was not finished has left.
func (r *replayed) load(d *Dir) (err error) {
	r.offsetCheckpoint, err = loadOffsetCheckpoint(d.disk, filepath.Join(d.opts.Path, replayedFile))
	r.summed = true
	r.kept.Store(err != nil || len(r.entries) > 0)
	if errors.Is(err, ErrCorrupt) {
		d.log.Error("records behind damage to the journal may be cut", "err", err)
		return nil
	}
	return err
}

func (r *replayed) add(name string, end int64) { r.set(name, 0, max(r.end(name), end)) }

func (r *replayed) end(name string) int64 {
	end, _ := r.get(name, 0)
	return end
}

func (r *replayed) forget(name string) { r.remove(name, 0) }

// keep has the next start know, too.
func (r *replayed) keep(d *Dir) {
	r.kept.Store(true)
	if err := d.retryWithReserve(r.write); err != nil {
		d.log.Error("if this start is killed the next one may cut records behind damage to the journal", "err", err)
	}
}

// settled takes logs that were opened from the disk, once their recovery points are there: a successor, or the log itself once
// it is cut, need not reach as far.
func (r *replayed) settled(d *Dir) {
	if !r.kept.Load() {
		return
	}
	err := d.recoveryPoints.write()
	if err == nil {
		err = r.write()
	}
	if err == nil && r.isEmpty() {
		r.kept.Store(false)
		err = d.disk.Remove(r.path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("what the journal had is not settled", "dir", d.opts.Path, "err", err)
	}
}

func (r *replayed) isEmpty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.entries) == 0
}
