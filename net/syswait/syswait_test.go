package syswait

import (
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Pairs of goroutines pass a byte back and forth, while collections stop the world and scan and shrink their stacks.
func TestWaitersGetEveryEventDuringCollections(t *testing.T) {
	SpareProcessor()
	var players sync.WaitGroup
	for pair := range 2 * runtime.GOMAXPROCS(0) {
		fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, fd := range fds {
			t.Cleanup(func() { unix.Close(fd) })
			players.Go(func() { play(t, fd, pair%2 == 0) })
		}
	}
	for range 20 {
		runtime.GC()
		_ = unix.Kill(os.Getpid(), unix.SIGURG) // interrupts a poll
	}
	players.Wait()
}

func play(t *testing.T, fd int, locked bool) {
	w := Waiter{Locked: locked}
	if locked {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
	}
	for i := range 200 {
		b, fds := []byte{byte(i)}, []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		_, _ = unix.Write(fd, b)
		if err := w.Poll(fds); err != nil || fds[0].Revents != unix.POLLIN {
			t.Errorf("poll: %v, with the events %x", err, fds[0].Revents)
		}
		if n, err := unix.Read(fd, b); n != 1 || b[0] != byte(i) {
			t.Errorf("round %d: read %v: %v", i, b[:max(n, 0)], err)
		}
	}
}

func TestOneWaiterAtATimeKeepsItsProcessor(t *testing.T) {
	SpareProcessor()
	keptSince.Store(0)
	for _, step := range []struct {
		now  time.Duration
		want bool
	}{{time.Second, true}, {time.Second + monitorInterval/2, false}, {time.Second + 2*monitorInterval, true}} {
		if got := claimProcessor(step.now); got != step.want {
			t.Errorf("at %v: got %v", step.now, got)
		}
	}
}

func TestSleepDoesNotEndEarly(t *testing.T) {
	const d = 5 * time.Millisecond
	began := time.Now()
	new(Waiter).Sleep(d)
	if slept := time.Since(began); slept < d {
		t.Errorf("slept for %v, want %v", slept, d)
	}
}
