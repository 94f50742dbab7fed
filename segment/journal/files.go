package journal

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Files is the part of the file system that the journal changes. vfs.FS implements it.
type Files interface {
	Open(path string, flags int) (fd int, err error)
	WriteAt(fd int, b []byte, off int64) error
	Fallocate(fd int, off, size int64) error
	Fsync(fd int) error
	Remove(path string) error
}

// File is one journal file. Unless it was needed urgently, it was filled with zeros, so that a write to it changes no
// file system metadata.
type File struct {
	path    string
	fd      int
	size    int64
	used    int64
	written int64 // blocks below this have been written, in this incarnation or an earlier one
	incarnation
}

// create durably creates a journal file that reads as zeros.
func (j *Journal) create(path string, size int64, yield func(time.Duration) bool) (*File, error) {
	fd, err := j.disk.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_TRUNC|j.flags)
	if err != nil {
		return nil, err
	}
	written, err := j.fill(fd, size, yield)
	if err == nil {
		err = syncDir(j.disk, filepath.Dir(path))
	}
	if err != nil {
		unix.Close(fd)
		_ = j.disk.Remove(path)
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &File{path: path, fd: fd, size: size, written: written}, nil
}

const (
	// fillChunkBytes is how much of a new file is written and flushed at a time. A flush waits for all earlier writes
	// to the disk, so writing 256 MiB at once delayed commits by 35 ms.
	fillChunkBytes = 128 << 10
	// maxFillPause is the longest pause between chunks.
	maxFillPause = 100 * time.Millisecond
)

// fill allocates the file and writes zeros to it, so that later writes need no allocation or extent conversion. It
// calls yield between chunks. It stops early if yield returns false or the journal is about to run out of room, because
// commits would then wait for the whole file. Place initializes the remaining blocks. fill returns the number of bytes
// written.
func (j *Journal) fill(fd int, size int64, yield func(time.Duration) bool) (done int64, err error) {
	if err := j.disk.Fallocate(fd, 0, size); err != nil {
		return 0, err
	}
	zeros, err := unix.Mmap(-1, 0, int(min(size, fillChunkBytes)), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return 0, err
	}
	defer unix.Munmap(zeros)
	before := j.placed()
	for done < size && j.roomOutlastsFill(size-done, done, before) {
		chunk, begun := zeros[:min(size-done, int64(len(zeros)))], time.Now()
		if err := j.disk.WriteAt(fd, chunk, done); err != nil {
			return 0, err
		}
		if err := j.disk.Fsync(fd); err != nil {
			return 0, err
		}
		if done += int64(len(chunk)); done < size && !yield(min(3*time.Since(begun), maxFillPause)) {
			break
		}
	}
	return done, j.disk.Fsync(fd)
}

// roomOutlastsFill reports whether the journal's room will last for at least half of the time that the rest of a fill
// takes. done bytes of the new file are written and left remain. since is the value of placed when the fill began.
func (j *Journal) roomOutlastsFill(left, done, since int64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	room := j.unwritten()
	return room > 0 && float64(left)*float64(j.total-since) <= 2*float64(room)*float64(done+fillChunkBytes)
}

// placed returns the total size of all groups placed so far.
func (j *Journal) placed() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.total
}

// invalidate durably zeroes the first header of a file. The rest of that block is rewritten unchanged, so that after a
// torn write the first group is either intact or absent, but never corrupt.
func (j *Journal) invalidate(fd int) error {
	block, err := unix.Mmap(-1, 0, Block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	defer unix.Munmap(block)
	if _, err := unix.Pread(fd, block, 0); err != nil {
		clear(block) // the content is no longer needed
	}
	clear(block[:groupHeader])
	if err := j.disk.WriteAt(fd, block, 0); err != nil {
		return err
	}
	return j.disk.Fsync(fd)
}

func syncDir(disk Files, path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	defer d.Close()
	return disk.Fsync(int(d.Fd()))
}
