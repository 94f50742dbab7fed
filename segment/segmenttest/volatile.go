package segmenttest

import (
	"sync/atomic"

	"golang.org/x/sys/unix"

	"millrace/segment"
)

// Volatile is a segment.Disk for short-lived directories in memory. It syncs nothing and allocates sparse files. After
// Kill all changes appear to succeed but have no effect, so closing the log dir leaves its files as a killed process
// would.
type Volatile struct {
	segment.RealDisk
	killed atomic.Bool
}

// Kill makes the disk ignore all further changes.
func (d *Volatile) Kill() { d.killed.Store(true) }

func (d *Volatile) Engine(e segment.Engine) segment.Engine { return e }

func (d *Volatile) Open(path string, flags int) (int, error) {
	if d.killed.Load() {
		path, flags = "/dev/null", unix.O_RDWR
	}
	return d.RealDisk.Open(path, flags)
}

func (d *Volatile) WriteAt(fd int, b []byte, off int64) error {
	return d.unlessKilled(func() error { return d.RealDisk.WriteAt(fd, b, off) })
}

func (d *Volatile) Fallocate(fd int, off, size int64) error {
	return d.unlessKilled(func() error { return extendSparse(fd, off+size) })
}

func (d *Volatile) Truncate(fd int, size int64) error {
	return d.unlessKilled(func() error { return d.RealDisk.Truncate(fd, size) })
}

func (d *Volatile) Fsync(int) error  { return nil }
func (d *Volatile) Syncfs(int) error { return nil }

func (d *Volatile) Mkdir(path string) error {
	return d.unlessKilled(func() error { return d.RealDisk.Mkdir(path) })
}

func (d *Volatile) Rename(from, to string) error {
	return d.unlessKilled(func() error { return d.RealDisk.Rename(from, to) })
}

func (d *Volatile) Remove(path string) error {
	return d.unlessKilled(func() error { return d.RealDisk.Remove(path) })
}

func (d *Volatile) RemoveAll(path string) error {
	return d.unlessKilled(func() error { return d.RealDisk.RemoveAll(path) })
}

func (d *Volatile) unlessKilled(f func() error) error {
	if d.killed.Load() {
		return nil
	}
	return f()
}
