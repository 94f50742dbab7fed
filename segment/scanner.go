package segment

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"millrace/segment/iosched"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// preadFile is how scanners read segment files. Tests replace it to inject read errors.
var preadFile = unix.Pread

func newScanner(fd int, size int64) (*scan.Scanner, error) {
	s, err := scan.New(fd, size)
	if err == nil {
		s.Pread = preadFile
	}
	return s, err
}

// scanFile opens a segment for reading from front to back. Closing the scanner closes the file.
func (d *Dir) scanFile(seg *segment) (*scan.Scanner, error) {
	fd, err := d.disk.Open(seg.path+logSuffix, unix.O_RDWR|d.directFlag)
	if err != nil {
		return nil, err
	}
	s, err := scanAndClose(fd, math.MaxInt64, d.files.Adopt(fd).Release)
	if err != nil {
		return nil, fmt.Errorf("scan %s: %w", seg.path+logSuffix, err)
	}
	return s, nil
}

// scheduleReads makes each read of a scanner wait its turn in queue, as background work of the disk.
func scheduleReads(s *scan.Scanner, queue *iosched.Queue) {
	pread := s.Pread
	s.Pread = func(fd int, b []byte, off int64) (n int, err error) {
		queue.Do(func() { n, err = pread(fd, b[:min(len(b), scan.WindowBytes)], off) })
		return n, err
	}
}

// scanPath is scanFile for any file, which it opens read-only.
func (d *Dir) scanPath(path string) (*scan.Scanner, error) {
	fd, err := vfs.Open(path, unix.O_RDONLY|d.directFlag)
	if err != nil {
		return nil, err
	}
	return scanAndClose(fd, math.MaxInt64, func() { unix.Close(fd) })
}

// scanAndClose returns a scanner over at most limit bytes of a file. closeFile is called when the scanner is closed, or after an error.
func scanAndClose(fd int, limit int64, closeFile func()) (*scan.Scanner, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		closeFile()
		return nil, fmt.Errorf("stat: %w", err)
	}
	s, err := newScanner(fd, min(st.Size, limit))
	if err != nil {
		closeFile()
		return nil, err
	}
	s.OnClose = closeFile
	return s, nil
}

// seek returns the position from which to look for offset, and the lowest offset that a batch there can have. It uses
// the entry in x if the log confirms it, and otherwise the start of the segment. x may be nil.
func (s *segment) seek(sc *scan.Scanner, x *indexes, offset int64) (pos, least int64) {
	if x != nil {
		if entry, at := x.offsets.Lookup(offset); at > 0 {
			b, err := sc.BatchAt(int64(at), s.baseOffset, math.MinInt32, false)
			if err == nil && b != nil && b.LastOffset() == entry {
				return int64(at), b.BaseOffset()
			}
		}
	}
	return 0, s.baseOffset
}
