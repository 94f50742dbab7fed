package deleter

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

const (
	// StepBytes is the unit of truncation: each step cuts a file to a multiple of it. It must be a multiple of the
	// largest folio (a run of pages that the page cache manages as one), so that no truncation ends inside a folio. The
	// kernel would zero the truncated part of that folio, even while a socket is still sending from it.
	StepBytes = 2 << 20
	// Deletion frees at least paceFactor bytes for each byte that is appended, so that a backlog of files shrinks.
	paceFactor = 2
	// maxBytesToFree bounds a step, because commits wait while the file system frees the blocks of one truncation.
	maxBytesToFree = 32 * StepBytes
	// maxPageBytes is the largest memory page size with which truncation is safe. With larger pages a folio may exceed StepBytes.
	maxPageBytes = 4096
	// minShrinkBytes is the size of the smallest file that is truncated before it is unlinked.
	minShrinkBytes = 4 * StepBytes
)

// shrink truncates the large files at or below path step by step, so that their removal does not free many blocks at once. It
// returns errInUse if it had to skip an open file, and errClosed if it was interrupted. Other errors are ignored, because
// the removal that follows reports them.
func (d *Deleter) shrink(path string) error {
	var inUse error
	visit := func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil
		}
		// Skipping a file leaves it to be unlinked in one piece. That is wanted on a full disk (expedited), and necessary
		// with larger pages, where truncation is not safe (see StepBytes).
		if d.expedited.Load() || os.Getpagesize() > maxPageBytes {
			return nil
		}
		info, err := e.Info()
		if err != nil || info.Size() < minShrinkBytes {
			return nil
		}
		err = d.truncateGradually(path, info.Size())
		if errors.Is(err, errInUse) {
			inUse = err
			return nil // go on with the other files, and report errInUse at the end
		}
		return err
	}
	roots := []string{path}
	if target, ok := vfs.LinkedDir(path); ok { // path is a symbolic link to a directory
		roots, _ = d.ownFiles(target) // the linked directory may also hold files that are not to be deleted
	}
	for _, root := range roots {
		if err := filepath.WalkDir(root, visit); err != nil {
			return err
		}
	}
	return inUse
}

// truncateGradually truncates a file to nothing in steps, unless its content may still be needed. It returns errInUse if
// the file is open elsewhere, and errClosed if the Deleter is closing. After any other failure it gives up and returns
// nil, because the file can still be unlinked in one piece.
func (d *Deleter) truncateGradually(path string, size int64) error {
	fd, err := d.opts.FS.Open(path, unix.O_WRONLY)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Nlink != 1 {
		return nil // another hard link, such as a backup, needs the content
	}
	exclusive, err := isOnlyDescriptor(fd)
	if err != nil {
		return nil
	}
	if !exclusive {
		return errInUse
	}
	var truncateErr error
	for size > 0 && !d.expedited.Load() {
		// The new size is the largest multiple of StepBytes that frees more than minFreed bytes.
		minFreed := d.takeBytesToFree()
		size = max(size-minFreed-1, 0) &^ (StepBytes - 1)
		if err := d.step(func() { truncateErr = d.opts.FS.Truncate(fd, size) }); err != nil {
			return err // errClosed
		}
		if truncateErr != nil {
			return nil
		}
	}
	return nil
}

// takeBytesToFree returns how much the next step must free at least: paceFactor times the bytes that were appended to logs
// since the previous call, up to maxBytesToFree. A disk that writes a gigabyte in a second would otherwise fill
// faster than steps of StepBytes can free it. Under a light load the result is small, and a step frees about StepBytes.
func (d *Deleter) takeBytesToFree() int64 {
	before := d.appendedAtStep
	d.appendedAtStep = d.opts.AppendedBytes()
	return min(paceFactor*(d.appendedAtStep-before), maxBytesToFree)
}

// isOnlyDescriptor reports whether fd, which is open for writing, is the only open descriptor of its file. The kernel
// grants a write lease only in that case.
func isOnlyDescriptor(fd int) (bool, error) {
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
