package journal_test

import (
	"os"
	"path/filepath"
	"testing"

	"millrace/segment/journal"
)

// watchedFiles is a plain file system that reports removals and flushes.
type watchedFiles struct {
	files
	removed, flushed func()
}

func (w watchedFiles) Remove(path string) error { defer w.removed(); return w.files.Remove(path) }
func (w watchedFiles) Fsync(fd int) error       { defer w.flushed(); return w.files.Fsync(fd) }

// Files are reused, so their names say nothing about their age.
func TestAnInterruptedDiscardLeavesNoGap(t *testing.T) {
	x := newTester(t, t.TempDir(), 64<<10)
	for range 3 {
		if err := x.j.Prepare(func(int64) bool { return true }); err != nil {
			t.Fatal(err)
		}
		x.add("t-0", 100)
		x.write(t)
		x.j.Rotate(true)
	}
	if err := x.j.Close(true); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(x.dir, "00000001"), filepath.Join(x.dir, "00000004")); err != nil {
		t.Fatal(err)
	}
	left, unflushed := 3, false
	disk := watchedFiles{flushed: func() { unflushed = false }, removed: func() {
		if unflushed {
			t.Error("two removals may reach the disk in either order")
		}
		left, unflushed = left-1, true
		s := x.scan(t)
		defer s.Close()
		if s.Missing > 0 || s.Groups != left {
			t.Errorf("%d files are left, with %d groups and %d missing", left, s.Groups, s.Missing)
		}
	}}
	if err := journal.Discard(disk, x.dir); err != nil || left > 0 || unflushed {
		t.Errorf("%d files are left, last removal unflushed: %v, error: %v", left, unflushed, err)
	}
}
