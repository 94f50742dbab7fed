package segment

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"millrace/segment/filecache"
	"millrace/segment/scan"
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

// scanFile opens a segment for reading from front to back. The caller closes the scanner and releases the file.
func (l *Log) scanFile(seg *segment) (*scan.Scanner, *filecache.File, error) {
	fd, err := l.dir.disk.Open(seg.path+logSuffix, unix.O_RDWR|l.dir.directFlag)
	if err != nil {
		return nil, nil, err
	}
	f := l.dir.files.Adopt(fd)
	s, err := scanWhole(fd)
	if err != nil {
		f.Release()
		return nil, nil, fmt.Errorf("scan %s: %w", seg.path+logSuffix, err)
	}
	return s, f, nil
}

// scanWhole returns a scanner over the whole file.
func scanWhole(fd int) (*scan.Scanner, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return nil, fmt.Errorf("stat: %w", err)
	}
	return newScanner(fd, st.Size)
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
