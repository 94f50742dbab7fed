package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// failingFS records the steps of a write, and fails the one with the number failAt.
type failingFS struct {
	OS
	steps  []string
	failAt int
}

func (f *failingFS) step(name string, do func() error) error {
	f.steps = append(f.steps, name)
	if len(f.steps) == f.failAt {
		return unix.EIO
	}
	return do()
}

func (f *failingFS) WriteAt(fd int, b []byte, off int64) error {
	return f.step("write", func() error { return f.OS.WriteAt(fd, b, off) })
}

func (f *failingFS) Fsync(int) error { return f.step("sync", func() error { return nil }) }

func (f *failingFS) Rename(from, to string) error {
	return f.step("rename", func() error { return f.OS.Rename(from, to) })
}

func TestAFailedAtomicWriteLeavesOneWholeFile(t *testing.T) {
	steps := []string{"write", "sync", "rename", "sync"}
	for i, want := range []string{"old", "old", "old", "new"} {
		fs, dir := &failingFS{failAt: i + 1}, t.TempDir()
		path := filepath.Join(dir, "file")
		if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
			t.Fatal(err)
		}
		err := WriteAtomic(fs, path, []byte("new"))
		content, _ := os.ReadFile(path)
		files, _ := os.ReadDir(dir)
		if !errors.Is(err, unix.EIO) || !slices.Equal(fs.steps, steps[:i+1]) || string(content) != want || len(files) != 1 {
			t.Errorf("the steps %v ended with %v, and left %q and the files %v", fs.steps, err, content, files)
		}
	}
}
