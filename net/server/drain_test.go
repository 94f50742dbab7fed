package server

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"millrace/net/runtest"
)

// on runs f on the loop of the only connection and waits for it.
func on(s *Server, f func(l *loop, c *Conn)) {
	done := make(chan struct{})
	for _, l := range s.loops {
		l.post(TaskFunc(func() {
			if len(l.conns) == 1 {
				f(l, l.conns[0])
				close(done)
			}
		}))
	}
	<-done
}

// Ten thousand clients that do nothing must not have a shutdown wait until they have closed.
func TestOnlyAnIdleConnectionIsClosedAtOnce(t *testing.T) {
	s := startServer(t, Options{Handler: echo})
	c := dial(t, s)
	c.send(requestFrame(0, 1, nil))
	c.want(1, nil)
	over := func(idle time.Duration) (is bool) {
		on(s, func(l *loop, c *Conn) {
			c.lastActive = l.now.Add(-idle)
			is = l.canClose(c)
		})
		return is
	}
	runtest.Until(t, 10*time.Second, "idle, and everything acknowledged", func() bool { return over(quietTime) })
	if over(0) {
		t.Error("closed at once right after an answer: the next request may be under way")
	}
	on(s, func(l *loop, c *Conn) {
		if err := l.pause(c); err != nil {
			t.Error(err)
		}
	})
	c.send(requestFrame(0, 2, nil))
	runtest.Until(t, 10*time.Second, "a request lies in the socket", func() bool { return !over(quietTime) })
}

func TestAClientThatKeepsSendingCannotDelayAShutdown(t *testing.T) {
	runtest.SkipIfShort(t)
	s := startServer(t, Options{Handler: echo})
	c := dial(t, s)
	c.send(requestFrame(0, 1, nil))
	c.want(1, nil)
	wrote := make(chan error, 1)
	go func() {
		frame := requestFrame(0, 2, make([]byte, 10_000))
		for {
			if _, err := c.Write(frame); err != nil {
				wrote <- err
				return
			}
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Error(err)
	}
	if err := <-wrote; isTimeout(err) {
		t.Error(err)
	}
	if st := s.Stats(); st.Connections != 0 || st.InFlight != 0 || st.InputBytes != 0 || st.Paused != 0 {
		t.Errorf("%+v", st)
	}
}

// Partly read and held requests get no response. The requests before them do.
func TestNoRequestStartsDuringAShutdown(t *testing.T) {
	p := newParked()
	s := startServer(t, Options{Handler: p, MaxConnRequests: 2})
	c := dial(t, s)
	var all []byte
	for i := range int32(5) {
		all = append(all, requestFrame(0, i, nil)...)
	}
	c.send(append(all, requestFrame(0, 9, make([]byte, 1000))[:100]...))
	rs := p.take(2)
	runtest.Until(t, 10*time.Second, "the others are held back", func() bool { return s.Stats().Paused == 1 })
	down := make(chan error, 1)
	go func() { down <- s.Shutdown(context.Background()) }()
	draining := false
	for !draining {
		on(s, func(l *loop, c *Conn) { draining = l.draining })
	}
	for _, r := range rs {
		respond(r, nil)
	}
	c.want(0, nil)
	c.want(1, nil)
	if _, _, err := c.receive(); !errors.Is(err, io.EOF) {
		t.Errorf("%v, want the end of the stream", err)
	}
	_ = c.Close()
	if err := <-down; err != nil {
		t.Error(err)
	}
	if st := s.Stats(); st.Requests != 2 || st.InputBytes != 0 || st.Paused != 0 {
		t.Errorf("%+v", st)
	}
}

// The client has more responses than fit into the socket, and reads none.
func TestAClientThatReadsNothingCannotDelayAShutdown(t *testing.T) {
	runtest.SkipIfShort(t)
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) { respond(r, make([]byte, len(r.Body)*(20<<20))) })})
	c := dial(t, s)
	c.send(requestFrame(0, 1, nil))
	c.want(1, nil)
	c.send(requestFrame(0, 2, []byte{0}))
	runtest.Until(t, 10*time.Second, "the socket is full", func() (full bool) {
		on(s, func(_ *loop, c *Conn) { full = c.armed })
		return full
	})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Error(err)
	}
}
