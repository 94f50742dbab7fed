package diskfull

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// limitFreeSpace gives the free space beyond limit to a file, for a file system that cannot be made small enough.
func limitFreeSpace(dir string, limit int64) error {
	free, err := freeBytes(dir)
	if err != nil || free <= limit {
		return err
	}
	f, err := os.Create(filepath.Join(dir, "padding"))
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fallocate(int(f.Fd()), 0, 0, free-limit)
}

// freeBytes returns the free space on the file system of dir.
func freeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fmt.Errorf("statfs %s: %w", dir, err)
	}
	return int64(st.Bavail) * st.Bsize, nil
}

// ballast is an unrelated file on the broker's disk.
type ballast struct{ path string }

// topUp grows the file until no block is free. It may be called repeatedly.
func (b *ballast) topUp() error {
	f, err := os.OpenFile(b.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	for _, size := range []int{1 << 20, 4096, 1} {
		piece := make([]byte, size)
		for {
			_, err := f.Write(piece)
			if errors.Is(err, unix.ENOSPC) {
				break
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// remove deletes the file if it exists.
func (b *ballast) remove() error { return os.RemoveAll(b.path) }
