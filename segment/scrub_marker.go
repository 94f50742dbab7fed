package segment

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// damagedSuffix is of an empty file beside a segment with damage. A start believes what is below the recovery point, and clients would be sent
// the damage as if it were batches, over which some end themselves. So a segment with such a file is doubted until it is scrubbed, which its
// first read asks for: each read gives one batch, which was looked up and held against its CRC.
const damagedSuffix = ".damaged"

// verifyBatch says why the batch at p of a doubted segment must not be served, nil if it may.
func (l *Log) verifyBatch(p batchLocation, block bool) error {
	l.mu.Lock()
	written := p.seg.written
	l.mu.Unlock()
	if p.pos+p.size > written {
		return nil // appended since the start
	}
	if !block {
		return ErrWouldBlock
	}
	f, err := l.openToRead(p.seg, block)
	if err != nil {
		return err
	}
	defer f.Release()
	scan, err := newScanner(f.fd, p.pos+p.size)
	if err != nil {
		return err
	}
	defer scan.Close()
	sound, err := scan.CheckCRC(p.pos, p.size)
	if errors.Is(err, unix.EIO) || err == nil && !sound {
		return l.corrupt(p.seg, badRange{from: p.pos, to: p.pos + p.size, fromOffset: p.base, toOffset: p.last + 1})
	}
	return err
}

// markDamaged has the next start know. There may be no space for that.
func (l *Log) markDamaged(seg *segment) {
	if fd, err := l.dir.disk.Open(seg.path+damagedSuffix, unix.O_WRONLY|unix.O_CREAT); err == nil {
		unix.Close(fd)
	}
}

func (s *segment) wasDamaged() bool {
	_, err := os.Lstat(s.path + damagedSuffix)
	return err == nil
}

// isWhole takes the mark away: what was damaged is gone, or can be read again.
func (l *Log) isWhole(seg *segment) { _ = l.dir.disk.Remove(seg.path + damagedSuffix) }
