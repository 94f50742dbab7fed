package segment

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"millrace/segment/iosched"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// A scan.Scanner reads the batches of a segment file into a buffer of its own. Recovery, truncation, compaction and the
// scrubber use one, whereas reads for clients return ranges of the file. This file has the ways to open a scanner.

// preadFile is how scanners read segment files. Tests replace it to inject read errors.
var preadFile = unix.Pread

// newScanner returns a scanner over the first size bytes of an open file. Closing the scanner leaves the file open.
func newScanner(fd int, size int64) (*scan.Scanner, error) {
	s, err := scan.New(fd, size)
	if err == nil {
		s.Pread = preadFile
	}
	return s, err
}

// scanFile returns a scanner over the whole file of a segment, with direct I/O if the log dir uses that. The file is open
// for writing too, because recovery truncates and rewrites it through the scanner's descriptor. Closing the scanner
// closes the file.
func (d *Dir) scanFile(seg *segment) (*scan.Scanner, error) {
	fd, err := d.disk.Open(seg.path+logSuffix, unix.O_RDWR|d.directFlag)
	if err != nil {
		return nil, err
	}
	f := d.files.Adopt(fd) // its Release closes fd in the background
	s, err := newOwningScanner(fd, math.MaxInt64 /* limit */, f.Release)
	if err != nil {
		return nil, fmt.Errorf("scan %s: %w", seg.path+logSuffix, err)
	}
	return s, nil
}

// scheduleReads makes each read of a scanner wait its turn in queue, as background work of the disk. One turn reads at
// most scan.WindowBytes.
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
	return newOwningScanner(fd, math.MaxInt64 /* limit */, func() { unix.Close(fd) })
}

// newOwningScanner returns a scanner that owns its file: closeFile is called when the scanner is closed, or before
// an error is returned. The scanner covers at most limit bytes of the file.
func newOwningScanner(fd int, limit int64, closeFile func()) (*scan.Scanner, error) {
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

// seek returns the position from which to scan for offset, and the lowest base offset that a batch there can have. It
// looks offset up in the segment's offset index, unless x is nil. An index may be corrupt, so seek uses an entry only if the
// batch at the entry's position ends with the entry's offset. Otherwise it returns the start of the segment.
func (s *segment) seek(sc *scan.Scanner, x *indexes, offset int64) (pos, minOffset int64) {
	const anyEpoch = math.MinInt32
	const checkCRC = false // BatchAt then reads only the header
	if x != nil {
		if entryOffset, entryPos := x.offsets.Lookup(offset); entryPos > 0 {
			b, err := sc.BatchAt(int64(entryPos), s.baseOffset, anyEpoch, checkCRC)
			if err == nil && b != nil && b.LastOffset() == entryOffset {
				return int64(entryPos), b.BaseOffset()
			}
		}
	}
	return 0, s.baseOffset
}
