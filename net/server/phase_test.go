package server

import (
	"maps"
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/net/wait"
	"millrace/net/wire"
)

func TestTheTimeOfARequestIsDividedIntoItsPhases(t *testing.T) {
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		r.Arrived = r.Arrived.Add(-10 * time.Hour)
		r.EnterAt(PhaseIdle, time.Hour)
		r.EnterAt(PhaseDisk, 5*time.Hour)
		r.EnterAt(PhaseReplication, 7*time.Hour)
		respond(r, nil)
	})})
	c := dial(t, s)
	c.send(requestFrame(wire.KeyProduce, 1, nil))
	c.want(1, nil)
	runtest.Until(t, 10*time.Second, "the request ends", func() bool { return s.Stats().InFlight == 0 })
	got := map[Phase]time.Duration{}
	for key, d := range s.Phases() {
		got[key.Phase] = d.Sum.Truncate(time.Hour)
	}
	if want := (map[Phase]time.Duration{PhaseQueue: time.Hour, PhaseDisk: 2 * time.Hour, PhaseReplication: 3 * time.Hour, PhaseSend: 0}); !maps.Equal(got, want) {
		t.Errorf("phases %v, want %v", got, want)
	}
}

func TestAResponseBehindALongPollIsNotCountedAsSlowToSend(t *testing.T) {
	first := &Request{Header: wire.RequestHeader{APIKey: wire.KeyFetch}, Arrived: time.Now().Add(-time.Hour), ready: true}
	first.next = &Request{Header: first.Header, Arrived: first.Arrived, ready: true}
	first.EnterAt(PhaseIdle, 0)
	first.EnterAt(PhaseSend, time.Hour)
	first.next.EnterAt(PhaseSend, 0)
	l := new(loop)
	l.endSend(first)
	l.endSend(first.next)
	var sent wait.Histogram
	l.phases[wire.KeyFetch][PhaseSend].AddTo(&sent)
	if sent.Sum > time.Minute {
		t.Errorf("sending took %v", sent.Sum)
	}
}

func TestErrorsAreCountedByAPIAndCode(t *testing.T) {
	s := new(Server)
	r := &Request{Header: wire.RequestHeader{APIKey: 3}, Conn: &Conn{loop: &loop{s: s}}}
	for _, code := range []int16{0, 6, 6, -1, -7, numErrorCodes} {
		r.CountError(code)
	}
	if got := maps.Collect(s.Errors()); !maps.Equal(got, map[ErrorKey]int64{{3, 6}: 2, {3, -1}: 3}) {
		t.Errorf("errors %v", got)
	}
}
