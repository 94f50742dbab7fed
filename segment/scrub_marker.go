package segment

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// corruptMarkerSuffix names an empty file beside a segment that has a corrupt range. Startup trusts all data below the
// recovery point, so without the marker clients would be sent the corrupt bytes, which crash some of them. A marked
// segment is suspect until it has been scrubbed, which its first read requests. Until then each read returns one batch,
// whose CRC has been checked.
const corruptMarkerSuffix = ".damaged"

// verifyBatch checks the CRC of the batch at p in a suspect segment.
func (l *Log) verifyBatch(p batchLocation, block bool) error {
	l.mu.Lock()
	written := p.seg.written
	l.mu.Unlock()
	if p.pos+p.size > written {
		return nil // still in memory, so it was appended after startup
	}
	if !block {
		return ErrWouldBlock
	}
	f, err := l.openToRead(p.seg, block)
	if err != nil {
		return err
	}
	defer f.Release()
	scan, err := newScanner(f.Fd, p.pos+p.size)
	if err != nil {
		return err
	}
	defer scan.Close()
	valid, err := scan.CheckCRC(p.pos, p.size)
	if errors.Is(err, unix.EIO) || err == nil && !valid {
		return l.corrupt(p.seg, badRange{From: p.pos, To: p.pos + p.size, FromOffset: p.base, ToOffset: p.last + 1})
	}
	return err
}

// writeCorruptMarker creates the marker file. It ignores errors, since the disk may be full.
func (s *segment) writeCorruptMarker(disk Disk) {
	if fd, err := disk.Open(s.path+corruptMarkerSuffix, unix.O_WRONLY|unix.O_CREAT); err == nil {
		unix.Close(fd)
	}
}

func (s *segment) hasCorruptMarker() bool {
	_, err := os.Lstat(s.path + corruptMarkerSuffix)
	return err == nil
}

// removeCorruptMarker removes the marker file of a segment that was deleted or is readable again.
func (s *segment) removeCorruptMarker(disk Disk) {
	_ = disk.Remove(s.path + corruptMarkerSuffix)
}
