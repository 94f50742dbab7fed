package speed

import (
	"crypto/rand"
	"io"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// File is written in the way of a segment. It has no name, so a broker never sees it, and nothing remains if the process is killed.
type File struct {
	Direct      bool  // the file system accepts O_DIRECT
	AllocateErr error // why the space is not reserved

	fd      int
	block   []byte
	blocks  int64
	written atomic.Int64 // in blocks
}

// Create returns a preallocated file in dir. blockBytes must be a multiple of vfs.BlockSize.
func Create(dir string, blockBytes int, blocks int64) (_ *File, err error) {
	f := &File{blocks: blocks}
	f.fd, err = vfs.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_DIRECT)
	if f.Direct = err == nil; !f.Direct {
		if f.fd, err = vfs.Open(dir, unix.O_TMPFILE|unix.O_RDWR); err != nil {
			return nil, err
		}
	}
	// Direct I/O needs aligned memory.
	if f.block, err = unix.Mmap(-1, 0, blockBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE); err != nil {
		unix.Close(f.fd)
		return nil, err
	}
	rand.Read(f.block) // some disks compress
	f.AllocateErr = vfs.OS{}.Fallocate(f.fd, 0, blocks*int64(blockBytes))
	return f, nil
}

// WriteBlock writes the next block durably. After the last it begins again, so the file never grows. Any goroutine may call it.
func (f *File) WriteBlock() error {
	index := (f.written.Add(1) - 1) % f.blocks
	n, err := unix.Pwritev2(f.fd, [][]byte{f.block}, index*int64(len(f.block)), unix.RWF_DSYNC)
	if err == nil && n < len(f.block) {
		return io.ErrShortWrite
	}
	return err
}

// Close frees the file's space. No write may be in progress.
func (f *File) Close() {
	unix.Close(f.fd)
	_ = unix.Munmap(f.block)
}
