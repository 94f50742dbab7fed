package replays

import (
	"encoding/binary"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/kerberos"
	"millrace/segment/vfs"
)

// authenticator returns a new one, of a client whose clock is ahead by offset.
func authenticator(n uint32, offset time.Duration) (a kerberos.Authenticator) {
	a.Client[0], a.TimeUs = 1, time.Now().Add(offset).UnixMicro()
	binary.BigEndian.PutUint32(a.Digest[:], n+1)
	return a
}

// start returns the cache of a process that started a second ago.
func start(disk vfs.FS, dir string) *durableCache {
	c := newDurableCache(disk, dir, slog.New(slog.DiscardHandler))
	c.started = c.started.Add(-time.Second)
	c.create()
	return c
}

func accepts(t *testing.T, c *durableCache, a kerberos.Authenticator) bool {
	return c.add(t.Context(), a, time.Hour) == nil
}

func TestARestartRefusesReplaysAndLocksNobodyOut(t *testing.T) {
	dir := t.TempDir()
	c := newDurableCache(vfs.OS{}, dir, slog.Default())
	c.started = c.started.Add(-time.Hour)
	var logins [10_000]kerberos.Authenticator // enough for the file to be rewritten
	var wg sync.WaitGroup
	for first := range 500 {
		wg.Go(func() {
			for i := first; i < len(logins); i += 500 {
				logins[i] = authenticator(uint32(i), time.Duration(i%9-4)*time.Minute)
				if !accepts(t, c, logins[i]) {
					t.Errorf("login %d is refused", i)
				}
			}
		})
	}
	wg.Wait()
	c = start(vfs.OS{}, dir)
	for i, a := range logins {
		if accepts(t, c, a) {
			t.Fatalf("login %d is accepted again", i)
		}
	}
	if !accepts(t, c, authenticator(1<<20, -4*time.Minute)) {
		t.Error("a client with a slow clock is refused")
	}
}

type fullDisk struct{ vfs.OS }

func (fullDisk) WriteAt(int, []byte, int64) error { return unix.ENOSPC }

func TestWithoutItsFileANodeRefusesLoginsFromBeforeItsStart(t *testing.T) {
	for name, lose := range map[string]func(c *durableCache) error{
		"missing":   func(c *durableCache) error { return os.Remove(c.path) },
		"corrupt":   func(c *durableCache) error { return os.WriteFile(c.path, make([]byte, 2*recordBytes), 0o600) },
		"disk full": func(c *durableCache) error { c.disk = fullDisk{}; return nil },
	} {
		dir := t.TempDir()
		c := start(vfs.OS{}, dir)
		if err := lose(c); err != nil {
			t.Fatal(err)
		}
		recorded := authenticator(1, 0)
		if name == "disk full" && !accepts(t, c, recorded) {
			t.Error("nobody can log in while the disk is full")
		}
		newDurableCache(vfs.OS{}, dir, c.log).create()
		c = start(vfs.OS{}, dir) // the refusal outlasts a second restart
		if accepts(t, c, recorded) || !accepts(t, c, authenticator(2, time.Second)) {
			t.Errorf("%s: a replay is accepted, or a new login is refused", name)
		}
	}
}

type readOnlyDisk struct{ fullDisk }

func (readOnlyDisk) Remove(string) error { return unix.EROFS }

func TestALoginIsRefusedIfARestartWouldForgetIt(t *testing.T) {
	c := start(vfs.OS{}, t.TempDir())
	c.disk = readOnlyDisk{}
	if accepts(t, c, authenticator(1, 0)) {
		t.Error("the login is accepted")
	}
}
