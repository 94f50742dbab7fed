package segment

import (
	"errors"
	"fmt"

	"millrace/segment/space"
	"millrace/segment/vfs"
)

// Disk is the type of DirOptions.Disk, and RealDisk its default.
type (
	Disk     = vfs.FS
	RealDisk = vfs.OS
)

// IsTransient reports whether err is caused by a lack of disk space or file descriptors, so that a retry may succeed.
func IsTransient(err error) bool {
	return errors.Is(err, ErrNoSpace) || vfs.IsNoSpace(err) || vfs.IsOutOfFiles(err)
}

// chooseIO decides between direct and buffered I/O.
func (d *Dir) chooseIO() error {
	// If the disk is too full for a new file, the probe writes to the lock file, which always exists and whose content is
	// unused.
	mode, err := vfs.ProbeIO(d.opts.IO, d.opts.Path, d.lockFile.Name())
	d.directFlag = mode.Flag
	d.align = mode.Align
	d.ioName = mode.Name
	return err
}

// flushAll makes n files or logs durable. It calls flushOne for each of them in parallel, or syncs the whole file system
// instead if there are many.
func (d *Dir) flushAll(n int, flushOne func(i int) error) error {
	if vfs.PreferSyncfs(d.disk, n) {
		return d.syncAll()
	}
	return vfs.Parallel(n, flushOne)
}

// syncAll calls syncfs, one caller at a time. The kernel reports a failure only once, so a second sync would succeed
// although data is lost. A failure therefore takes the log dir offline before the next caller can sync (see also
// file.flush). ENOSPC is the exception: it is only returned.
func (d *Dir) syncAll() error {
	d.syncAllMu.Lock()
	defer d.syncAllMu.Unlock()
	if err := d.offline(); err != nil {
		return err
	}
	err := d.syncfs()
	if err != nil && !vfs.IsNoSpace(err) {
		d.failSoon(fmt.Errorf("sync file system: %w", err))
	}
	return err
}

// syncfs syncs the file system of the log dir, and those of partition directories that are symbolic links.
func (d *Dir) syncfs() error {
	if err := d.disk.Syncfs(int(d.lockFile.Fd())); err != nil {
		return err
	}
	return d.linkedDisks.Sync(d.disk)
}

// RetryWithReserve calls f, which writes a small file in the log dir that the node cannot do without. If the disk is
// full, it releases disk space that the log dir has reserved for such writes, and calls f again.
func (d *Dir) RetryWithReserve(f func() error) error {
	firstErr := f()
	return d.space.Retry(space.Metadata, firstErr, f)
}

// CanSpare reports whether n bytes may be used for a file that the broker can do without, such as an index that it can
// rebuild.
func (d *Dir) CanSpare(n int64) bool { return d.space.CanSpare(n) }

// PauseGrowth begins or ends a pause, during which only the metadata log gets further disk space. The other logs are
// refused as on a full disk. PauseGrowth does not block.
func (d *Dir) PauseGrowth(paused bool) { d.space.Pause(paused) }
