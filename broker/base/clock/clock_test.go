package clock

import (
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"millrace/segment/vfs"
)

// startSingle returns the clock of a single node that saves in dirs.
func startSingle(offset *atomic.Int64, dirs ...string) *Clock {
	c := New(Options{Dirs: dirs, Offset: func() time.Duration { return time.Duration(offset.Load()) }, Logger: slog.New(slog.DiscardHandler)})
	for _, dir := range dirs {
		c.SaveIn(vfs.OS{}, dir, func() error { return nil })
	}
	report, answered := c.Report()
	answered(new(c.Compare(1, report, Electorate{Self: 1, Size: 1, Single: true, Session: time.Second})))
	return c
}

func wantRightTime(t *testing.T, what string, ms int64) {
	t.Helper()
	if off := time.Since(time.UnixMilli(ms)); off.Abs() > time.Minute {
		t.Errorf("%s is %v behind", what, off)
	}
}

func TestNoReadingSeesAJump(t *testing.T) {
	var offset atomic.Int64
	c := startSingle(&offset)
	defer c.Close()
	for _, d := range []time.Duration{time.Hour, -time.Hour, 0} {
		offset.Store(int64(d))
		wantRightTime(t, "the time", c.NowMs())
		if s := c.Status(); (s.Offset-d).Abs() > time.Second || (s.Trust == Trusted) != (d == 0) {
			t.Errorf("offset %v: status %+v", d, s)
		}
	}
	if n := testing.AllocsPerRun(1000, func() { c.Now() }); n != 0 {
		t.Errorf("a reading allocates %v times", n)
	}
}

func TestTheFileOfAnyLogDirRevealsAJumpBetweenTwoRuns(t *testing.T) {
	var offset atomic.Int64
	dirs := []string{t.TempDir(), t.TempDir()}
	startSingle(&offset, dirs...).Close()
	if err := os.Remove(filepath.Join(dirs[0], fileName)); err != nil {
		t.Fatal(err)
	}
	offset.Store(int64(time.Hour))
	c := startSingle(&offset, dirs...)
	defer c.Close()
	wantRightTime(t, "the time", c.NowMs())
}

func TestWithoutAValidFileAModificationTimeLimitsTheTime(t *testing.T) {
	var offset atomic.Int64
	offset.Store(int64(240 * time.Hour))
	for _, name := range []string{fileName, "recovery-point-offset-checkpoint"} {
		dir, content := t.TempDir(), saved{TimeMs: 9e12, State: state{Expiry: expiryGuard{Base: 9e12}}}.encode()
		content[0] ^= 1
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			t.Fatal(err)
		}
		c := startSingle(&offset, dir)
		wantRightTime(t, "expiry after reading "+name, c.ExpiryMs())
		wantRightTime(t, "the time after reading "+name, c.NowMs())
		c.Close()
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(saved{BootID: "a", UpMs: 1, TimeMs: 2, State: state{Basis: majority}}.encode())
	f.Add([]byte("3600000 1797700000000\n"))
	f.Fuzz(func(t *testing.T, content []byte) {
		s, ok := decode(content)
		if again, _ := decode(s.encode()); ok && again != s {
			t.Errorf("%+v is read back as %+v", s, again)
		}
	})
}
