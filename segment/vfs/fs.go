package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"millrace/segment/uring"
)

// FS covers every way in which the files of a log dir are changed or made durable. The following bypass it:
//
//   - Reads.
//   - The log dir's lock file, and the test of whether direct I/O works. Neither leaves any state behind.
//   - Writes to indexes, which package index maps into memory. Index files are still synced, renamed and removed
//     through FS.
//
// Methods may be called from any goroutine. They return the errors of the operating system.
type FS interface {
	// Engine returns the I/O engine to use in place of e for writing and flushing segment and journal files. A test's FS
	// wraps e, so that it sees those writes too.
	Engine(e uring.Engine) uring.Engine
	// Open opens a file that may be changed, with the flags of open(2). The descriptor is never 0, and the caller
	// closes it.
	Open(path string, flags int) (fd int, err error)
	// WriteAt writes all of b at off.
	WriteAt(fd int, b []byte, off int64) error
	// Fallocate allocates bytes [off, off+size) and extends the file to include them. It returns ENOSPC if the disk is
	// full, and does nothing on a file system that cannot preallocate.
	Fallocate(fd int, off, size int64) error
	// Truncate sets the size of the file.
	Truncate(fd int, size int64) error
	// Fsync makes the content and size of a file, or the entries of a directory, durable.
	Fsync(fd int) error
	// Syncfs syncs the whole file system that contains fd.
	Syncfs(fd int) error
	// SyncfsReportsErrors reports whether a nil result of Syncfs proves that everything is durable. It does not block.
	SyncfsReportsErrors() bool
	// Statfs returns the size and the free space of the file system that contains path.
	Statfs(path string, st *unix.Statfs_t) error
	Mkdir(path string) error
	Rename(from, to string) error
	Remove(path string) error
	RemoveAll(path string) error
}

// OS is the FS of the operating system.
type OS struct{}

var _ FS = OS{}

func (OS) Engine(e uring.Engine) uring.Engine { return e }

func (OS) Open(path string, flags int) (fd int, err error) { return Open(path, flags) }

func (OS) WriteAt(fd int, b []byte, off int64) error {
	for len(b) > 0 {
		n, err := unix.Pwrite(fd, b, off)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return err
		}
		b, off = b[n:], off+int64(n)
	}
	return nil
}

func (OS) Fallocate(fd int, off, size int64) error {
	err := ignoringEINTR(func() error { return unix.Fallocate(fd, 0, off, size) })
	if errors.Is(err, unix.EOPNOTSUPP) {
		// The file system cannot preallocate, so go on without. A full disk then fails a later write, which takes the
		// log dir offline. Extending the file with ftruncate is no substitute: it could cut off what another goroutine
		// has written beyond the new size in the meantime.
		return nil
	}
	return err
}

func (OS) Statfs(path string, st *unix.Statfs_t) error { return unix.Statfs(path, st) }

func (OS) Truncate(fd int, size int64) error {
	return ignoringEINTR(func() error { return unix.Ftruncate(fd, size) })
}

func (OS) Fsync(fd int) error        { return ignoringEINTR(func() error { return unix.Fsync(fd) }) }
func (OS) Syncfs(fd int) error       { return ignoringEINTR(func() error { return unix.Syncfs(fd) }) }
func (OS) SyncfsReportsErrors() bool { return kernelReportsSyncfsErrors() }

func (OS) Mkdir(path string) error      { return os.Mkdir(path, 0o755) }
func (OS) Rename(from, to string) error { return os.Rename(from, to) }
func (OS) Remove(path string) error     { return os.Remove(path) }
func (OS) RemoveAll(path string) error  { return os.RemoveAll(path) }

// Open opens a file with the flags of open(2). It bypasses FS, so code that changes a log dir must call FS.Open
// instead. The descriptor is never 0, so that 0 can mean "no file".
func Open(path string, flags int) (fd int, err error) {
	err = ignoringEINTR(func() (err error) {
		fd, err = unix.Open(path, flags|unix.O_CLOEXEC, 0o644)
		return err
	})
	if err == nil && fd == 0 {
		// Standard input was closed. Move the descriptor to 3 or higher, above the standard streams.
		fd, err = unix.FcntlInt(0, unix.F_DUPFD_CLOEXEC, 3)
		unix.Close(0)
	}
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return fd, nil
}

// OpenToRead is Open for reading only. It refuses a directory, which would otherwise fail only when it is read.
func OpenToRead(path string) (fd int, err error) {
	if fd, err = Open(path, unix.O_RDONLY); err != nil {
		return -1, err
	}
	var st unix.Stat_t
	if unix.Fstat(fd, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR {
		unix.Close(fd)
		return -1, &os.PathError{Op: "open", Path: path, Err: unix.EISDIR}
	}
	return fd, nil
}

// IsOutOfFiles reports whether err means that the process or the machine has no file descriptor left.
func IsOutOfFiles(err error) bool { return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) }

// IsNoSpace reports whether err comes from a full disk or an exhausted quota.
func IsNoSpace(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

func ignoringEINTR(f func() error) error {
	for {
		if err := f(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
