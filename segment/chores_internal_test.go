package segment

import (
	"bytes"
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/cold"
)

// besideACommit are chores on a disk with a commit that never ends.
func besideACommit(t *testing.T) *chores {
	c := newChores(cold.NewDisk(t.TempDir()))
	c.disk.CommitBegins()
	return c
}

func TestChoresGiveWayOnlyWhereTheyStillKeepUp(t *testing.T) {
	for _, x := range []struct {
		name   string
		before func(*chores)
		small  bool
	}{
		{"light load", func(c *chores) { c.tick(1 << 20) }, true},
		{"another chore hangs", func(c *chores) { c.turn <- struct{}{} }, true},
		{"no commits", func(c *chores) { c.disk = cold.NewDisk(t.TempDir()) }, false},
		{"heavy load", func(c *chores) { c.tick(100 << 20) }, false},
		{"after heavy load", func(c *chores) { c.tick(100 << 20); c.tick(101 << 20) }, true},
		{"one stall", func(c *chores) { c.do(func(bool) { time.Sleep(10 * slowStep) }) }, true},
		{"a slow disk", func(c *chores) {
			for range 8 {
				c.do(func(bool) { time.Sleep(2 * slowStep) })
			}
		}, false},
	} {
		c := besideACommit(t)
		x.before(c)
		c.do(func(small bool) {
			if small != x.small {
				t.Errorf("%s: small steps: %v", x.name, small)
			}
		})
	}
}

// writtenInSteps is a flushed file of random bytes.
func writtenInSteps(t *testing.T, size int) (*os.File, []byte) {
	content := make([]byte, size)
	_, _ = rand.Read(content)
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if err = besideACommit(t).writeAt(RealDisk{}, int(f.Fd()), content, 0); err == nil {
		err = f.Sync()
	}
	if err != nil {
		t.Fatal(err)
	}
	return f, content
}

func TestSmallStepsWriteAndReadEverything(t *testing.T) {
	f, content := writtenInSteps(t, 3*smallRead+12345)
	scan, err := newScanner(int(f.Fd()), int64(len(content)))
	if err != nil {
		t.Fatal(err)
	}
	defer scan.Close()
	scan.Pread = besideACommit(t).pread
	if got, err := scan.Bytes(100, len(content)); err != nil || !bytes.Equal(got, content[100:]) {
		t.Errorf("%d bytes that are not the %d written, %v", len(got), len(content)-100, err)
	}
}

// A huge page that loses a part is cleared there, also for a socket or a pipe that still has to send it.
func TestShrinkingClearsNothingThatIsBeingSent(t *testing.T) {
	const size, sent = 2 * ebbStep, 16 << 10
	f, content := writtenInSteps(t, size)
	fd := int(f.Fd())
	cold.Evict(fd, 0, size)
	if err := cold.NewDisk(t.TempDir()).Load(newFile(fd), 0, size, size); err != nil {
		t.Fatal(err)
	}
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
	f.Close()
	r := &reaper{dir: &Dir{disk: RealDisk{}, chores: besideACommit(t)}}
	if err := r.ebb(f.Name(), size); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(out); err != nil || !bytes.Equal(got, content[size-sent:]) {
		t.Errorf("other bytes arrive than were sent, %v", err)
	}
	if fi, err := os.Stat(f.Name()); err != nil || fi.Size() != 0 {
		t.Errorf("%v, %v after it shrank", fi, err)
	}
}
