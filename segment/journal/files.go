package journal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Files is how the journal changes its directory. Package segment's Disk is one.
type Files interface {
	Open(path string, flags int) (fd int, err error)
	WriteAt(fd int, b []byte, off int64) error
	Fallocate(fd int, off, size int64) error
	Fsync(fd int) error
	Remove(path string) error
}

// File is one journal file. Unless it was made in a hurry its blocks have all been written, so that a write in it changes no metadata.
type File struct {
	path    string
	fd      int
	size    int64
	used    int64
	written int64 // the blocks before it have been, in this use or before
	incarnation

	readers sync.RWMutex // held to read by who reads, and to write before the file is used again
	loaded  []byte       // its content while there are many readers; changes under readers
}

// Hold keeps the file from being used again until Release, which has to come soon. False: not now, for a moment. Only while something in
// it is in no segment file yet.
func (f *File) Hold() bool { return f.readers.TryRLock() }

// Release ends a Hold.
func (f *File) Release() { f.readers.RUnlock() }

// Read returns n bytes at off, valid until Release. They may be in scratch: page-aligned memory that is two blocks larger. Blocking,
// between Hold and Release.
func (f *File) Read(scratch []byte, off int64, n int) ([]byte, error) {
	if f.loaded != nil {
		return f.loaded[off:][:n], nil
	}
	from := off - off%Block
	b := scratch[:padded(int(off-from)+n)]
	if err := f.readFull(b, from); err != nil {
		return nil, err
	}
	return b[off-from:][:n], nil
}

func (f *File) readFull(b []byte, off int64) error {
	for len(b) > 0 {
		n, err := unix.Pread(f.fd, b, off)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if n == 0 && err == nil {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return fmt.Errorf("read %s at %d: %w", f.path, off, err)
		}
		b, off = b[n:], off+int64(n)
	}
	return nil
}

// loadChunkBytes is how much Load reads at a time, so that commits come in between.
const loadChunkBytes = 1 << 20

// Load reads the full file of a generation into mem, page-aligned and as large as the largest file, for who reads it in small pieces: a
// disk may take as long for one of 16 KiB as for 256. Until Unload, or until the file is used again.
func (j *Journal) Load(generation uint64, mem []byte) error {
	f := j.fullFile(generation)
	if f == nil || f.used > int64(len(mem)) {
		return nil
	}
	mem = mem[:f.used]
	for at := int64(0); at < f.used; at += loadChunkBytes {
		if err := f.readFull(mem[at:min(at+loadChunkBytes, f.used)], at); err != nil {
			return err
		}
	}
	f.load(mem)
	return nil
}

// Unload ends the use of Load's memory.
func (j *Journal) Unload(generation uint64) {
	if f := j.fullFile(generation); f != nil {
		f.load(nil)
	}
}

func (f *File) load(mem []byte) {
	f.readers.Lock()
	defer f.readers.Unlock()
	f.loaded = mem
}

func (j *Journal) fullFile(generation uint64) *File {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, f := range j.full {
		if f.generation == generation {
			return f
		}
	}
	return nil
}

// create makes a file of zeros, on the disk.
func (j *Journal) create(path string, size int64, rest func(time.Duration) bool) (*File, error) {
	fd, err := j.disk.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_TRUNC|j.flags)
	if err != nil {
		return nil, err
	}
	written, err := j.fill(fd, size, rest)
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
	// fillChunkBytes is how much of a new file is written and flushed at a time: a flush takes as long as all that was written before it, by
	// whomever, and commits come in between. Written in one go, 256 MiB have commits take 35 ms.
	fillChunkBytes = 128 << 10
	// maxFillPause is the longest pause between pieces.
	maxFillPause = 100 * time.Millisecond
)

// fill writes zeros, so that later writes neither allocate nor convert anything. It leaves the disk to commits as long as the journal
// lasts and rest, which pauses, says so. Else the rest of the file is only allocated, and its turns write the blocks (Place): commits that
// need the file at once would wait for all of it. It returns how much is written.
func (j *Journal) fill(fd int, size int64, rest func(time.Duration) bool) (done int64, err error) {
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
		piece, begun := zeros[:min(size-done, int64(len(zeros)))], time.Now()
		if err := j.disk.WriteAt(fd, piece, done); err != nil {
			return 0, err
		}
		if err := j.disk.Fsync(fd); err != nil {
			return 0, err
		}
		if done += int64(len(piece)); done < size && !rest(min(3*time.Since(begun), maxFillPause)) {
			break
		}
	}
	return done, j.disk.Fsync(fd)
}

// roomOutlastsFill says that the room there is lasts until a new file is full, or half as long: left bytes of it are missing, if turns come as
// they did while done bytes were written. Before that, placed was since.
func (j *Journal) roomOutlastsFill(left, done, since int64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	room := j.unwritten()
	return room > 0 && float64(left)*float64(j.total-since) <= 2*float64(room)*float64(done+fillChunkBytes)
}

// placed is the bytes of all turns so far.
func (j *Journal) placed() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.total
}

// invalidate takes away the first header, on the disk. The rest of its block is written as it is: a disk may write a part of the sectors and
// lose power, and then the file has its first turn or none, and not a damaged one.
func (j *Journal) invalidate(fd int) error {
	block, err := unix.Mmap(-1, 0, Block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	defer unix.Munmap(block)
	if _, err := unix.Pread(fd, block, 0); err != nil {
		clear(block) // nobody needs what cannot be read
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
