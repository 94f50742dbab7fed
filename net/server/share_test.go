package server

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/net/wire"
)

// dialTinyWindowFrom connects from 127.0.0.host, which is a user of its own.
func dialTinyWindowFrom(t *testing.T, s *Server, host byte) *client {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}, Control: tinyWindow}
	c, err := d.Dial("tcp", s.Listeners()[0].Addr.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	return &client{c, t}
}

// neverAnswered is the correlation ID of the requests that answerOthers keeps.
const neverAnswered = -1

var answerOthers = handlerFunc(func(r *Request) {
	if r.Header.CorrelationID != neverAnswered {
		respond(r, nil)
	}
})

// awaitQuiet waits until the server has stopped reading.
func awaitQuiet(t *testing.T, s *Server) {
	t.Helper()
	last, since := int64(-1), time.Now()
	runtest.Until(t, 10*time.Second, "the server stops reading", func() bool {
		if n := s.Stats().BytesIn; n != last {
			last, since = n, time.Now()
		}
		return last > 0 && time.Since(since) > 50*time.Millisecond
	})
}

func TestTwoUsersCannotTakeTheRequestMemoryOfAThird(t *testing.T) {
	runtest.SkipUnlessLong(t)
	const budget = 32 << 20
	large, small := requestFrame(0, neverAnswered, make([]byte, 4<<20)), requestFrame(12, neverAnswered, make([]byte, 60<<10))
	for name, tc := range map[string]struct {
		conns       int
		first, rest []byte // first is sent on all connections before the rest
	}{
		"large requests":         {20, nil, large},
		"small requests":         {40, nil, bytes.Repeat(small, 30)},
		"tiny requests":          {150, nil, bytes.Repeat(requestFrame(0, neverAnswered, nil), 1000)},
		"stopped in a frame":     {20, large[:100], large[100 : len(large)-1]},
		"lengths first":          {900, small[:4], small[4:]},
		"many paused with input": {900, nil, requestFrame(0, neverAnswered, make([]byte, 60<<10))},
	} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, Options{Handler: answerOthers, MaxInputBytes: budget, FrameTimeout: time.Hour})
			for _, host := range []byte{2, 3} {
				var conns []*client
				for range tc.conns {
					c := dialTinyWindowFrom(t, s, host)
					c.send(tc.first)
					conns = append(conns, c)
				}
				for _, c := range conns {
					go flood(c, tc.rest, 1)
				}
				awaitQuiet(t, s)
			}
			other := dialTinyWindowFrom(t, s, 4)
			for i := range int32(3) {
				go flood(other, requestFrame(0, i, make([]byte, 1<<20)), 1)
				other.want(i, nil)
			}
			if st := s.Stats(); st.InputBytes > 2*budget || st.InFlight*1024 > 2*budget {
				t.Errorf("%d bytes and %d requests are held", st.InputBytes, st.InFlight)
			}
		})
	}
}

func TestRequestsBehindAWaitingOneLeaveMemoryForTheSameUser(t *testing.T) {
	for _, size := range []int{256 << 10, 8 << 20} {
		s := startServer(t, Options{Handler: answerOthers, MaxInputBytes: 8 << 20})
		for range 3 {
			c := dial(t, s)
			c.send(requestFrame(11, neverAnswered, nil))
			go flood(c, requestFrame(0, neverAnswered, make([]byte, size)), 40)
		}
		runtest.Until(t, 10*time.Second, "the connections are paused", func() bool { return s.Stats().Paused == 3 })
		c := dial(t, s)
		c.send(requestFrame(0, 1, nil))
		c.want(1, nil)
	}
}

func TestPaddingInAHeaderIsNotHeld(t *testing.T) {
	const padding = 4 << 20
	p := newParked()
	s := startServer(t, Options{Handler: p})
	frame := binary.BigEndian.AppendUint16(make([]byte, 4), uint16(wire.KeyFetch))
	frame = append(frame, 0, 12, 0, 0, 0, 7, 0, 1, 't', 1, 99) // version, correlation ID, client ID and one tag
	frame = append(binary.AppendUvarint(frame, padding), make([]byte, padding)...)
	frame = append(frame, "body"...)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	dial(t, s).send(frame)
	r := p.take1()
	if n := s.Stats().InputBytes; n > 4<<10 || string(r.Body) != "body" || r.ClientID() != "t" {
		t.Errorf("%d bytes are held for the body %q of client %q", n, r.Body, r.ClientID())
	}
	r.ReplyNothing()
}

func TestADelayedResponseHoldsNoRequestMemory(t *testing.T) {
	held := make(chan int64, 1)
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		r.Conn.Mute(time.Hour)
		r.ThrottleMs(false)
		respond(r, nil)
		held <- r.Conn.loop.s.Stats().InputBytes
	})})
	dial(t, s).send(requestFrame(0, 1, make([]byte, 1<<20)))
	if n := <-held; n > 4<<10 {
		t.Errorf("%d bytes are held", n)
	}
}

func TestUnreadResponsesOfOneUserAreBounded(t *testing.T) {
	const budget, conns = 1 << 20, 30
	for name, tc := range map[string]struct{ requests, size int }{"large": {1, 256 << 10}, "small": {900, 100}} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, Options{MaxOutputBytes: budget, SlowReaderTimeout: time.Hour, Handler: handlerFunc(func(r *Request) {
				if r.Header.CorrelationID != neverAnswered {
					respond(r, make([]byte, tc.size))
				}
			})})
			frames := append(requestFrame(1, neverAnswered, nil), bytes.Repeat(requestFrame(3, 1, nil), tc.requests)...)
			for range conns {
				dialTinyWindowFrom(t, s, 2).send(frames)
			}
			runtest.Until(t, 10*time.Second, "the responses are within the budget", func() bool {
				st := s.Stats()
				return st.Shed > 0 && st.OutputBytes+(st.InFlight-conns)*inlineFrameBytes <= 4*budget
			})
			other := dialTinyWindowFrom(t, s, 3)
			for i := range int32(20) {
				other.ask(int(i), 1)
				other.want(i, make([]byte, tc.size))
			}
		})
	}
}

func TestTheContextEndsWhenAPausedClientCloses(t *testing.T) {
	p := newParked()
	s := startServer(t, Options{Handler: p, MaxConnRequests: 1, LoginTimeout: 100 * time.Millisecond})
	c := dial(t, s)
	c.ask(0, 2)
	r := p.take1()
	runtest.Until(t, 10*time.Second, "the connection is paused", func() bool { return s.Stats().Paused == 1 })
	_ = c.Close()
	runtest.Until(t, 10*time.Second, "the context ends", func() bool { return r.Conn.Context().Err() != nil })
	runtest.Until(t, 10*time.Second, "the connection is closed", r.Conn.Closed)
	r.ReplyNothing()
}

func TestLoginsFromOneAddressDoNotEvictThoseFromAnother(t *testing.T) {
	s := startWithLogin(t, Options{MaxLoginMemory: 64 << 10, LoginTimeout: time.Hour})
	login := requestFrame(keyLogin, 1, make([]byte, 3000))
	user := dialTinyWindowFrom(t, s, 2)
	user.send(login[:100])
	runtest.Until(t, 10*time.Second, "the login has begun", func() bool { return s.Stats().LoginBytes > 0 })
	for range 60 {
		dialTinyWindowFrom(t, s, 3).send(login[:100])
	}
	runtest.Until(t, 10*time.Second, "logins are evicted", func() bool { return s.Stats().LoginEvictions >= 30 })
	user.send(login[100:])
	user.want(1, nil)
}

func TestColdReadsServeUsersInTurn(t *testing.T) {
	const backlog = 20
	h := coldServer(t, 1<<20)
	h.enter, h.gate = make(chan struct{}, 1024), make(chan struct{})
	s := startServer(t, Options{Handler: h, Loops: 1, Readers: 1})
	defer close(h.gate)
	for range backlog {
		dialTinyWindowFrom(t, s, 2).send(rangeRequest(1, 0, 100))
	}
	runtest.Until(t, 10*time.Second, "the backlog is queued", func() bool { return s.Stats().ColdReads == backlog })
	other := dialTinyWindowFrom(t, s, 3)
	other.send(rangeRequest(2, 0, 100))
	runtest.Until(t, 10*time.Second, "the other read is queued", func() bool { return s.Stats().ColdReads == backlog+1 })
	s.StuckLoops(time.Minute) // a read is counted before it is queued
	for range 3 {
		h.gate <- struct{}{}
	}
	if _, _, err := other.receive(); err != nil {
		t.Fatal(err)
	}
}

func TestAShortageNamesItsUserAndSparesOtherNodes(t *testing.T) {
	const budget, handover = 1 << 20, 10_000
	s := startServer(t, Options{Handler: answerOthers, MaxInputBytes: budget, NodeAPIKey: handover, LoginTimeout: 100 * time.Millisecond})
	fill := func(host byte) {
		for range 3 { // Produce requests fill the budget, and the first control request of each connection the user's share
			go flood(dialTinyWindowFrom(t, s, host), requestFrame(0, neverAnswered, make([]byte, 20<<10)), 30)
		}
		awaitQuiet(t, s)
		for range 60 {
			dialTinyWindowFrom(t, s, host).send(requestFrame(12, neverAnswered, make([]byte, 20<<10)))
		}
		for range 15 {
			dialTinyWindowFrom(t, s, host).send(requestFrame(12, neverAnswered, nil))
		}
		awaitQuiet(t, s)
	}
	fill(2)
	runtest.Until(t, 10*time.Second, "connections wait", func() bool { return s.Shortage().Waiting > 0 })
	if x := s.Shortage(); x.Exhausted > 0 || x.User.Name != "127.0.0.2" || x.UserBytes < budget {
		t.Errorf("one user at its share: %+v", x)
	}
	for host := range byte(3) {
		fill(3 + host)
	}
	runtest.Until(t, 10*time.Second, "the memory is exhausted", func() bool { return s.Shortage().Exhausted > 0 })
	node := dialTinyWindowFrom(t, s, 2)
	node.send(requestFrame(handover, 1, make([]byte, 2000)))
	node.want(1, nil)
}
