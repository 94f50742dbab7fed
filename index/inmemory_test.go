package index

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func newInMemory(t *testing.T) (*Offset, *Time) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "00")
	x, y := NewOffset(path+".index", 10, 64), NewTime(path+".timeindex", 10, 96)
	for i := range int64(3) {
		mustAppend(t, x, 11+i, uint32(100+i))
		if err := y.Append(1000+i, 11+i); err != nil {
			t.Fatal(err)
		}
	}
	return x, y
}

func wantNoFile(t *testing.T, paths ...string) {
	t.Helper()
	for _, p := range paths {
		if _, err := os.Stat(p); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is there: %v", p, err)
		}
	}
}

func TestAnInMemoryIndexGetsItsFileWhenItIsSealed(t *testing.T) {
	x, y := newInMemory(t)
	check := func() {
		t.Helper()
		wantLookup(t, x, 12, 12, 101)
		if ts, o := y.Lookup(1001); ts != 1001 || o != 12 {
			t.Errorf("Lookup = %d, %d", ts, o)
		}
	}
	x.Release()
	y.Release()
	check()
	wantNoFile(t, x.path, y.path)
	if err := os.WriteFile(x.path, []byte("the longer index of another segment"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(x.Seal(), y.Seal()); err != nil {
		t.Fatal(err)
	}
	check()
	if err := errors.Join(x.Close(), y.Close()); err != nil {
		t.Error(err)
	}
	x, err := OpenOffset(x.path, 10)
	if err != nil {
		t.Fatal(err)
	}
	if y, err = OpenTime(y.path, 10); err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	defer y.Close()
	check()
	if x.Entries() != 3 || y.Entries() != 3 {
		t.Errorf("%d and %d entries", x.Entries(), y.Entries())
	}
}

func TestAnInMemoryIndexThatCannotBeWrittenKeepsItsEntriesAndIsWrittenLater(t *testing.T) {
	x, _ := newInMemory(t)
	if err := os.Mkdir(x.path, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := x.Persist(); err == nil {
		t.Error("it was persisted without a file")
	}
	mustAppend(t, x, 20, 200)
	if err := x.Seal(); err == nil {
		t.Error("it was written to a directory")
	}
	x.Release()
	wantLookup(t, x, 20, 20, 200)
	if err := os.Remove(x.path); err != nil {
		t.Fatal(err)
	}
	if err := x.Close(); err != nil {
		t.Fatal(err)
	}
	if again, err := OpenOffset(x.path, 10); err != nil || again.Entries() != 4 {
		t.Errorf("%v, %v", again, err)
	}
}

func TestAForgottenIndexWritesNothing(t *testing.T) {
	x, y := newInMemory(t)
	x.Forget()
	y.Forget()
	if err := errors.Join(x.Close(), y.Close(), x.Seal(), y.Seal()); err != nil {
		t.Error(err)
	}
	wantLookup(t, x, 12, 10, 0)
	wantNoFile(t, x.path, y.path)
}
