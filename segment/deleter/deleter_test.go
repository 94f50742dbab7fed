package deleter

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/iosched"
	"millrace/segment/vfs"
)

// A large file is truncated before it is unlinked, unless it is open for reading or has another hard link.
func TestOnlyUnusedFilesAreTruncatedBeforeUnlinking(t *testing.T) {
	d := stopped()
	dir := t.TempDir()
	content := bytes.Repeat([]byte("0123456789abcdef"), (minShrinkBytes+12345)/16)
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
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.truncateGradually(path, int64(len(content))); !errors.Is(err, errInUse) {
		t.Errorf("a file that is read: %v", err)
	}
	whole(path)
	other := segment("other") // is deleted although the first file is open
	j := &job{paths: []string{path, other}}
	d.jobs = []*job{j}
	if d.runJob(j) != nil || len(d.jobs) != 1 || !j.due.After(time.Now()) || !slices.Equal(j.paths, []string{path}) {
		t.Errorf("not postponed: %+v", j)
	}
	whole(path)
	if _, err := os.Stat(other); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("not removed: %v", err)
	}
	f.Close()
	if err := d.truncateGradually(path, int64(len(content))); err != nil {
		t.Error(err)
	}
	if fi, err := os.Stat(path); err != nil || fi.Size() != 0 {
		t.Errorf("%v, %v after it shrank", fi, err)
	}
	if d.runJob(j) != nil || len(d.jobs) != 0 {
		t.Errorf("still there: %+v", j)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("not removed: %v", err)
	}

	path, backup := segment("linked"), filepath.Join(dir, "backup")
	if err := os.Link(path, backup); err != nil {
		t.Fatal(err)
	}
	linked := &job{paths: []string{path}}
	if d.runJob(linked) != nil {
		t.Error("not removed")
	}
	whole(backup)
}

// stopped returns a Deleter without its goroutine, for the test to drive.
func stopped() *Deleter {
	return &Deleter{opts: Options{
		Queue: new(iosched.Scheduler).NewQueue(), FS: vfs.OS{}, Logger: slog.New(slog.DiscardHandler), AppendedBytes: func() int64 { return 0 },
	}}
}

// appendsMeanwhile is a file system on which a fixed number of bytes is appended during each truncation.
type appendsMeanwhile struct {
	vfs.OS
	bytesPerStep, steps int64
}

func (a *appendsMeanwhile) Truncate(fd int, size int64) error {
	a.steps++
	return a.OS.Truncate(fd, size)
}

func (a *appendsMeanwhile) appended() int64 { return a.steps * a.bytesPerStep }

func TestDeletionOutpacesAppendsAndKeepsSmallStepsUnderALightLoad(t *testing.T) {
	const size = 100 * StepBytes
	for _, bytesPerStep := range []int64{4096, StepBytes, 5 * StepBytes} {
		path := filepath.Join(t.TempDir(), "segment")
		if err := errors.Join(os.WriteFile(path, nil, 0o644), os.Truncate(path, size)); err != nil {
			t.Fatal(err)
		}
		d, disk := stopped(), &appendsMeanwhile{bytesPerStep: bytesPerStep}
		d.opts.FS, d.opts.AppendedBytes = disk, disk.appended
		if err := d.truncateGradually(path, size); err != nil {
			t.Fatal(err)
		}
		if disk.appended() > size*2/3 || bytesPerStep < StepBytes && disk.steps != size/StepBytes {
			t.Errorf("%d steps have freed %d bytes while %d were appended", disk.steps, size, disk.appended())
		}
	}
}

// The kernel zeroes the truncated part of a huge page, even if a socket or a pipe still has to send it.
func TestShrinkingClearsNothingThatIsBeingSent(t *testing.T) {
	const size, sent = 2 * StepBytes, 16 << 10
	content := bytes.Repeat([]byte("0123456789abcdef"), size/16)
	path := filepath.Join(t.TempDir(), "segment")
	if err := vfs.Create(vfs.OS{}, path, content, true); err != nil {
		t.Fatal(err)
	}
	fd, err := vfs.Open(path, unix.O_RDONLY)
	if err != nil {
		t.Fatal(err)
	}
	_ = unix.Fadvise(fd, 0, size, unix.FADV_DONTNEED)
	m, err := unix.Mmap(fd, 0, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	_ = unix.Madvise(m, unix.MADV_HUGEPAGE) // without kernel support the test runs on small pages
	_ = unix.Madvise(m, unix.MADV_POPULATE_READ)
	_ = unix.Munmap(m)
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	off := int64(size - sent)
	if n, err := unix.Splice(fd, &off, int(in.Fd()), nil, sent, 0); n != sent || err != nil {
		t.Fatalf("%d bytes sent, %v", n, err)
	}
	in.Close()
	unix.Close(fd)
	if err := stopped().truncateGradually(path, size); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(out); err != nil || !bytes.Equal(got, content[size-sent:]) {
		t.Errorf("other bytes arrive than were sent, %v", err)
	}
	if fi, err := os.Stat(path); err != nil || fi.Size() != 0 {
		t.Errorf("%v, %v after it shrank", fi, err)
	}
}

// failingFS fails a number of removals for lack of file descriptors, and reports the others.
type failingFS struct {
	vfs.OS
	failures int
	removed  chan string
}

func (f *failingFS) RemoveAll(path string) error {
	if f.failures--; f.failures >= 0 {
		return unix.EMFILE
	}
	f.removed <- path
	return nil
}

func TestARemovalThatLacksDescriptorsIsRetriedAfterAPauseEvenOnAFullDisk(t *testing.T) {
	path := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		disk, began := &failingFS{failures: 3, removed: make(chan string, 1)}, time.Now()
		o := stopped().opts
		o.FS, o.OnExpedited = disk, func() {}
		d := Start(o)
		defer d.Close()
		d.Schedule(time.Hour, path)
		d.Expedite()
		select {
		case got := <-disk.removed:
			if got != path || time.Since(began) < 3*retryDelay {
				t.Errorf("removed %s after %v", got, time.Since(began))
			}
		case <-time.After(time.Minute):
			t.Error("not removed")
		}
	})
}

// steadyLoad counts 256 KiB of appends for each step of the Deleter, far less than StepBytes.
type steadyLoad struct {
	vfs.OS
	appended int64
	size     int64 // of the file that is being truncated
	largest  int64 // the most that one truncation has freed
}

func (s *steadyLoad) Truncate(fd int, size int64) error {
	s.appended += 256 << 10
	s.largest, s.size = max(s.largest, s.size-size), size
	return s.OS.Truncate(fd, size)
}

func (s *steadyLoad) RemoveAll(path string) error {
	s.appended += 256 << 10
	return s.OS.RemoveAll(path)
}

func TestABacklogOfSmallFilesDoesNotEnlargeTheNextTruncation(t *testing.T) {
	const size = 256 << 20 // sparse
	dir, j := t.TempDir(), &job{}
	for i := range 601 {
		path := filepath.Join(dir, fmt.Sprint(i))
		length := int64(4 << 20) // too small to be truncated; unlinking it frees 16 times what is appended meanwhile
		if i == 600 {
			length = size
		}
		if err := errors.Join(os.WriteFile(path, nil, 0o644), os.Truncate(path, length)); err != nil {
			t.Fatal(err)
		}
		j.paths = append(j.paths, path)
	}
	d, disk := stopped(), &steadyLoad{size: size}
	d.opts.FS, d.opts.AppendedBytes = disk, func() int64 { return disk.appended }
	if err := d.runJob(j); err != nil {
		t.Fatal(err)
	}
	if disk.largest > 4*StepBytes {
		t.Errorf("one truncation freed %d MiB", disk.largest>>20)
	}
}
