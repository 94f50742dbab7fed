package segment

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// A large file that is to go shrinks first, but not under somebody who reads it, nor if it has another name.
func TestOnlyFilesThatNobodyNeedsShrink(t *testing.T) {
	d := &Dir{disk: RealDisk{}, chores: besideACommit(t), log: slog.New(slog.DiscardHandler)}
	r := &reaper{dir: d, quit: make(chan struct{})}
	dir := t.TempDir()
	content := bytes.Repeat([]byte("0123456789abcdef"), (ebbFrom+12345)/16)
	segment := func(name string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	whole := func(path string) {
		t.Helper()
		if b, err := os.ReadFile(path); err != nil || !bytes.Equal(b, content) {
			t.Errorf("%s: %d bytes of %d left, %v", path, len(b), len(content), err)
		}
	}

	path := segment("read")
	f, err := openFile(path, &handleCache{})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.ebb(path, int64(len(content))); !errors.Is(err, errRead) {
		t.Errorf("a file that is read: %v", err)
	}
	whole(path)
	other := segment("other") // goes whoever reads the first
	d1 := &doomed{paths: []string{path, other}}
	r.doomed = []*doomed{d1}
	if !r.remove(d1) || len(r.doomed) != 1 || !d1.at.After(time.Now()) || !slices.Equal(d1.paths, []string{path}) {
		t.Errorf("not put off: %+v", d1)
	}
	whole(path)
	if _, err := os.Stat(other); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("not removed: %v", err)
	}
	f.Release()
	if err := r.ebb(path, int64(len(content))); err != nil {
		t.Error(err)
	}
	if fi, err := os.Stat(path); err != nil || fi.Size() != 0 {
		t.Errorf("%v, %v after it shrank", fi, err)
	}
	if !r.remove(d1) || len(r.doomed) != 0 {
		t.Errorf("still there: %+v", d1)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("not removed: %v", err)
	}

	path, backup := segment("linked"), filepath.Join(dir, "backup")
	if err := os.Link(path, backup); err != nil {
		t.Fatal(err)
	}
	d2 := &doomed{paths: []string{path}}
	if !r.remove(d2) {
		t.Error("not removed")
	}
	whole(backup)
}
