package segment

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// reserveBytes is the disk space kept for metadata, offsets and recovery on a full disk.
const reserveBytes = 4 << 20

// lastBytes is the part of it for the metadata log and for checkpoints: without them nothing can be deleted, and commits of offsets
// go on until all is taken.
const lastBytes = 1 << 20

// rebuildBytes is the part of it that indexes may take which are made for readers.
const rebuildBytes = 1 << 20

// makeReserve allocates the reserve, if there is room for it.
func (d *Dir) makeReserve() error {
	path := filepath.Join(d.opts.Path, reserveFile)
	if fi, err := os.Stat(path); err == nil && fi.Size() >= reserveBytes {
		return nil
	}
	fd, err := d.disk.Open(path, unix.O_RDWR|unix.O_CREAT)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := d.disk.Fallocate(fd, 0, reserveBytes); err != nil {
		_ = d.disk.Remove(path)
		return err
	}
	return nil
}

// releaseReserve gives the reserved space up. Until there is a reserve again only logs that keep the node going are
// given space: they would not get any of it if producers could take it first.
// False: it is not there, nor was it a moment ago.
func (d *Dir) releaseReserve() bool {
	d.reserveMu.Lock()
	defer d.reserveMu.Unlock()
	if d.disk.Remove(filepath.Join(d.opts.Path, reserveFile)) != nil {
		return time.Since(d.reserveLeft) < time.Second // another's request has just given it up
	}
	d.reserveLeft = time.Now()
	d.reserveGone.Store(true) // nobody else allocates meanwhile (allocate)
	d.log.Warn("disk is full; the reserve is given up for metadata and offsets, other logs wait for space", "dir", d.opts.Path)
	return true
}

// remakeReserve puts the reserve back once there is space for it; other logs may then grow again.
func (d *Dir) remakeReserve() {
	if !d.reserveGone.Load() {
		return // to wait for the lock would have all who allocate wait, event loops among them
	}
	d.reserveMu.Lock()
	defer d.reserveMu.Unlock()
	if d.reserveGone.Load() && d.makeReserve() == nil {
		d.reserveGone.Store(false)
		d.log.Info("the reserve is back; logs may take what space is left beside it", "dir", d.opts.Path)
	}
}

// hasRoom says that n bytes more would leave as much as the reserve. A file system can give a request that it has to refuse all it has
// left, and leave it with the file.
func (d *Dir) hasRoom(n int64) bool { return d.leaves(reserveBytes, n) }

// leaves says that n bytes more would leave that much, or that the file system does not tell.
func (d *Dir) leaves(rest, n int64) bool {
	free, ok := d.freeBytes()
	return !ok || free >= n+rest
}

// full says that the file system has little space left, or that it does not tell.
func (d *Dir) full() bool {
	free, ok := d.freeBytes()
	return !ok || free < reserveBytes
}

// freeBytes is what this process may still take of the file system; false: it does not tell.
func (d *Dir) freeBytes() (n int64, ok bool) {
	var st unix.Statfs_t
	if unix.Statfs(d.opts.Path, &st) != nil {
		return 0, false
	}
	free := st.Bavail
	if os.Geteuid() == 0 {
		free = st.Bfree // there is a part that only root may use
	}
	return int64(free) * st.Bsize, true
}

// allocate gives a file of a log the bytes from from up to to, or on a disk that has not that much left up to least, and
// says which. The reserve is given in the smaller pieces: it has to last. ENOSPC: not now.
func (d *Dir) allocate(fd int, from, to, least int64, c *LogConfig) (end int64, err error) {
	if !c.KeepsNodeGoing {
		d.reserveMu.RLock() // it is given up, and for others, or it is not
		defer d.reserveMu.RUnlock()
	}
	if d.reserveGone.Load() {
		if !c.KeepsNodeGoing {
			d.diskFull.Store(true)
			return 0, unix.ENOSPC
		}
		to = least
		if !c.TakesLast && !d.leaves(lastBytes, to-from) {
			return 0, unix.ENOSPC
		}
	}
	if to > least && !d.hasRoom(to-from) {
		to = least
	}
	err = d.disk.Fallocate(fd, from, to-from)
	if noSpace(err) && to > least {
		to = least
		err = d.disk.Fallocate(fd, from, to-from)
	}
	if noSpace(err) {
		d.diskFull.Store(true)
		if c.KeepsNodeGoing && d.releaseReserve() {
			err = d.disk.Fallocate(fd, from, to-from)
		}
	}
	return to, err
}

// unlessReserved does f, which takes a little space for a log, or answers ENOSPC while the reserve is given up and is not for that log:
// thousands of logs with a few KiB each would take all of it. f must not give up the reserve.
func (d *Dir) unlessReserved(c *LogConfig, f func() error) error {
	if !c.KeepsNodeGoing {
		d.reserveMu.RLock() // as in allocate
		defer d.reserveMu.RUnlock()
		if d.reserveGone.Load() {
			d.diskFull.Store(true)
			return unix.ENOSPC
		}
	}
	return f()
}

// mayRebuild says that indexes for readers may be made, of which that of offsets has so many bytes: reading goes on without them, slowly,
// and commits of offsets do not without space.
func (d *Dir) mayRebuild(bytes int) bool {
	return !d.reserveGone.Load() || d.leaves(reserveBytes-rebuildBytes, int64(bytes+timeIndexBytes(bytes)+2*blockSize))
}

// retryWithReserve does f, which writes something small that does not belong to a log's data, once more with the reserve given up
// for it if the disk is full.
func (d *Dir) retryWithReserve(f func() error) error {
	err := f()
	if noSpace(err) {
		d.diskFull.Store(true)
		if d.releaseReserve() {
			err = f()
		}
	}
	return err
}

// IsTransient says that an error is over once there is space, or a file descriptor, again: what was refused is worth another try.
func IsTransient(err error) bool {
	return errors.Is(err, ErrNoSpace) || noSpace(err) || outOfFiles(err)
}

// noSpace says that an error comes from a full disk or an exhausted quota.
func noSpace(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }
