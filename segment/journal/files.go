package journal

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// File is one file of the journal, a log dir's write-ahead log. It holds a sequence of commit groups, each of which is the
// data of one write and flush.
//
// A file is recycled once its data is durable in the segments, and is then filled again from the start. Each such use is an
// incarnation. The groups carry the incarnation's generation and random salt, which tell them from those of earlier uses.
type File struct {
	path       string
	fd         int
	size       int64 // fixed when the file is created
	usedBytes  int64 // the total size of this incarnation's groups, and so the position of the next group
	writtenEnd int64 // the blocks below this position have been written, in this incarnation or an earlier one
	incarnation
}

// create durably creates a journal file that reads as zeros.
func (j *Journal) create(path string, size int64) (*File, error) {
	fd, err := j.disk.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_TRUNC|j.openFlags)
	if err != nil {
		return nil, err
	}
	err = j.disk.Fallocate(fd, 0, size)
	if err == nil {
		// Set the size explicitly, because Fallocate may do nothing. Recovery would treat a short file as lost.
		err = j.disk.Truncate(fd, size)
	}
	if err == nil {
		err = j.disk.Fsync(fd)
	}
	if err == nil {
		err = vfs.SyncDir(j.disk, filepath.Dir(path))
	}
	if err != nil {
		unix.Close(fd)
		_ = j.disk.Remove(path)
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &File{path: path, fd: fd, size: size}, nil
}

// invalidate durably zeroes the first group header of a file, which marks the file as unused. The rest of that block is
// rewritten unchanged, so that after a torn write the first group is either intact or absent, but never corrupt. The
// file's data must already be durable in the segments.
func (j *Journal) invalidate(fd int) error {
	// Mapped memory has the alignment that direct I/O needs.
	block, err := unix.Mmap(-1, 0, Block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	defer unix.Munmap(block)
	if _, err := unix.Pread(fd, block, 0); err != nil {
		clear(block) // the data is no longer needed, so an unreadable block is simply zeroed
	}
	clear(block[:groupHeaderBytes])
	if err := j.disk.WriteAt(fd, block, 0); err != nil {
		return err
	}
	return j.disk.Fsync(fd)
}
