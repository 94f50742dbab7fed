package server

import (
	"testing"
	"time"

	"millrace/net/wait"
)

func TestWakeupBatcherWakesALoopOnceAtRelease(t *testing.T) {
	p, batcher := newParked(), &WakeupBatcher{}
	s := startServer(t, Options{Handler: p, Loops: 1, Wakeups: batcher})
	c := dial(t, s)
	for i := range int32(3) {
		c.send(requestFrame(0, i, nil))
	}
	requests := p.take(3)
	// The loop has nothing to do until it is rung, which is not before Release.
	wait.Until(t, 10*time.Second, "the loop is quiet", func() bool { return !s.loops[0].wakeupPending.Load() })

	batcher.Hold()
	for _, r := range requests {
		respond(r, []byte("answer"))
		if got := len(batcher.waiting); got != 1 {
			t.Errorf("%d loops to be rung, want 1", got)
		}
	}
	batcher.Release()
	for i := range int32(3) {
		c.want(i, []byte("answer"))
	}

	// A goroutine other than the holder wakes the loop immediately.
	c.send(requestFrame(0, 9, nil))
	r := p.take(1)[0]
	batcher.Hold()
	defer batcher.Release()
	go respond(r, []byte("at once"))
	c.want(9, []byte("at once"))
}
