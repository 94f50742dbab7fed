package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A process that did not stop cleanly may have had a flush fail. Linux goes on showing what was to be flushed and calls it clean, so
// another flush alone would succeed and leave a hole before what is acknowledged next. A start therefore makes those changes again,
// in place and with the same bytes, which no crash can tear; they are flushed with all that was recovered (settle.go).

// redo writes the batches above the recovery point again and, with size, sets the size that the file has.
func (r *segmentRecovery) redo(size bool) error {
	d, path := r.log.dir, r.seg.path+logSuffix
	before, err := os.Stat(path)
	if err != nil {
		return err
	}
	if d.directFlag == 0 { // direct reads have shown what the disk has
		err = r.redoBatches()
	}
	if err == nil && size {
		err = d.disk.Truncate(r.file.fd, before.Size())
	}
	// Retention goes by this time where timestamps are of no use. If it cannot be set, the segment is kept longer.
	_ = os.Chtimes(path, time.Time{}, before.ModTime())
	if noSpace(err) { // where files are copied on write; it must not keep the node from starting
		d.log.Warn("no space to write again what was recovered", "file", path, "err", err)
	} else if err != nil {
		return fmt.Errorf("write again: %w", err)
	}
	return nil
}

func (r *segmentRecovery) redoBatches() error {
	const step = scanWindow - blockSize // fits the window from any position
	for pos := r.newFrom; pos < r.newTo; pos += step {
		b, err := r.scan.bytes(pos, int(min(r.newTo-pos, step)))
		if err != nil {
			return err
		}
		if err := r.log.dir.disk.WriteAt(r.file.fd, b, pos); err != nil {
			return err
		}
	}
	return nil
}

// redoFile writes all of a small file again, if it is there.
func redoFile(disk Disk, path string) error {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	fd, err := disk.Open(path, unix.O_WRONLY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return disk.WriteAt(fd, content, 0)
}
