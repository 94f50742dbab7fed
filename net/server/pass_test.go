package server

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/runtest"
)

// atOnce does something some times and checks that it does not wait for the tick, which comes to everything in the end.
func atOnce(t *testing.T, do func()) {
	t.Helper()
	const times = 8
	late := 0
	for range times {
		begun := time.Now()
		do()
		if time.Since(begun) > maxTick/2 {
			late++
		}
	}
	if late > times/2 {
		t.Errorf("%d of %d times it took about as long as a tick", late, times)
	}
}

// A resumed connection is served at the end of a pass. Its request may complete a response of another connection that has
// already had its turn in that pass.
func TestResponsesCompletedByAResumedConnectionAreSent(t *testing.T) {
	const answerKey = 1 // such a request answers the one that other is for
	p, other := newParked(), make(chan *Request, 1)
	s := startServer(t, Options{Loops: 1, MaxConnRequests: 2, Handler: handlerFunc(func(r *Request) {
		if r.Header.APIKey == answerKey {
			respond(<-other, []byte("other"))
			respond(r, nil)
			return
		}
		p.Begin(r)
	})})
	first, second := dial(t, s), dial(t, s)
	atOnce(t, func() {
		first.send(requestFrame(0, 1, nil))
		other <- p.take1()
		var all []byte
		for i := range int32(3) {
			all = append(all, requestFrame([]int16{0, 0, answerKey}[i], i, nil)...)
		}
		second.send(all)
		respond(p.take1(), nil) // which resumes the connection
		second.want(0, nil)
		first.want(1, []byte("other"))
		respond(p.take1(), nil)
		second.want(1, nil)
		second.want(2, nil)
	})
}

// A connection that ends gives its part of the budget back, in the middle of a pass as well.
func TestAClosedConnectionWakesMemoryWaiters(t *testing.T) {
	p := newParked()
	const budget = 64 << 10 // the frame below is charged all of its length at once
	s := startServer(t, Options{Loops: 1, MaxInputBytes: budget, Handler: p})
	hungry := dial(t, s)
	atOnce(t, func() {
		c := dial(t, s)
		c.send(requestFrame(0, 1, nil))
		r := p.take1()
		c.send(requestFrame(0, 2, make([]byte, budget*5/4))[:budget])
		runtest.Until(t, 10*time.Second, "the budget is used up", func() bool { return s.inputBytes.Load() >= budget })
		hungry.send(requestFrame(0, 3, nil))
		runtest.Until(t, 10*time.Second, "somebody is held back", func() bool { return s.loops[0].numMemoryWaiters.Load() > 0 })
		r.Fail("enough")
		respond(p.take1(), nil)
		hungry.want(3, nil)
	})
}

func TestAFloodOfPipelinedRequestsTakesTurnsWithAnotherConnection(t *testing.T) {
	const flood, quietKey = 200, 18
	var begun, before atomic.Int32
	var ready atomic.Pointer[client]
	s := startServer(t, Options{Loops: 1, Handler: handlerFunc(func(r *Request) {
		if r.Header.APIKey == quietKey {
			before.Store(begun.Load())
		} else if begun.Add(1) == 1 {
			_, _ = ready.Load().Write(requestFrame(quietKey, 2, nil))
		}
		for start := time.Now(); time.Since(start) < beginTurnTime; {
		}
		respond(r, nil)
	})})
	quiet := dial(t, s)
	ready.Store(quiet)
	quiet.send(requestFrame(quietKey, 1, nil))
	quiet.want(1, nil)
	hostile := dial(t, s)
	hostile.send(bytes.Repeat(requestFrame(1, 1, nil), flood))
	quiet.want(2, nil)
	for range flood {
		hostile.want(1, nil)
	}
	if n := before.Load(); n > 20 {
		t.Errorf("the request has waited for %d of another connection", n)
	}
}

type taskMeter chan time.Duration

func (m taskMeter) Worked(start, end time.Time) { m <- end.Sub(start) }

func TestAConnectionPaysForItsTasks(t *testing.T) {
	meter := make(taskMeter, 1)
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		r.Conn.TaskMeter = meter
		r.Conn.Post(TaskFunc(func() { respond(r, nil) }))
	})})
	c := dial(t, s)
	c.send(requestFrame(0, 1, nil))
	c.want(1, nil)
	if len(meter) != 1 {
		t.Error("the task was not charged")
	}
}
