package server

import (
	"bytes"
	"encoding/binary"
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"millrace/net/runtest"
)

// counted is a Ref that knows how often it was released.
type counted struct{ n atomic.Int32 }

func (c *counted) Release() { c.n.Add(1) }

// parked collects requests for a test to answer.
type parked struct {
	mu sync.Mutex
	rs []*Request
	in chan struct{}
}

func newParked() *parked { return &parked{in: make(chan struct{}, 100000)} }

func (p *parked) Begin(r *Request) {
	p.mu.Lock()
	p.rs = append(p.rs, r)
	p.mu.Unlock()
	p.in <- struct{}{}
}

// take waits for n requests.
func (p *parked) take(n int) []*Request {
	for range n {
		<-p.in
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	rs := p.rs
	p.rs = nil
	return rs
}

func TestRepliesGoOutInRequestOrder(t *testing.T) {
	p := newParked()
	s := startServer(t, Options{Handler: p, Loops: 2})
	rapid.Check(t, func(rt *rapid.T) {
		n := rapid.IntRange(1, 60).Draw(rt, "requests")
		order := rand.New(rand.NewSource(rapid.Int64().Draw(rt, "seed"))).Perm(n)
		silent := rapid.SliceOfN(rapid.Bool(), n, n).Draw(rt, "acks=0")
		pieces := rapid.SliceOfN(rapid.IntRange(0, 5), n, n).Draw(rt, "parts")
		c := dial(t, s)
		defer c.Close()
		var all []byte
		for i := range n {
			all = append(all, requestFrame(0, int32(i), nil)...)
		}
		c.send(all)
		rs := p.take(n)
		refs := make([]counted, n)
		var wg sync.WaitGroup
		for g := range 3 {
			wg.Add(1)
			go func() {
				defer wg.Done()
				for k := g; k < n; k += 3 {
					i := order[k]
					r := rs[i]
					if silent[i] {
						r.ReplyNothing()
						continue
					}
					body := bytes.Repeat([]byte{byte(i)}, pieces[i])
					parts := []Part{{Bytes: frameOf(r.Header.CorrelationID, body)[:8]}}
					for j := range body {
						parts = append(parts, Part{Bytes: body[j : j+1]}, Part{})
					}
					parts[len(parts)-1].Ref = &refs[i]
					r.Reply(parts...)
				}
			}()
		}
		wg.Wait()
		for i := range n {
			if !silent[i] {
				c.want(int32(i), bytes.Repeat([]byte{byte(i)}, pieces[i]))
			}
		}
		runtest.Until(t, 10*time.Second, "every reference is released", func() bool {
			for i := range refs {
				if !silent[i] && refs[i].n.Load() != 1 {
					return false
				}
			}
			return s.Stats().InFlight == 0
		})
	})
}

func TestRepliesBeforeAFailureAreSent(t *testing.T) {
	p := newParked()
	s := startServer(t, Options{Handler: p})
	c := dial(t, s)
	for i := range int32(4) {
		c.send(requestFrame(0, i, nil))
	}
	rs := p.take(4)
	var late counted
	rs[3].Reply(Part{Bytes: frameOf(3, nil), Ref: &late})
	rs[2].Fail("bad request")
	respond(rs[1], []byte("one"))
	respond(rs[0], []byte("zero"))
	c.want(0, []byte("zero"))
	c.want(1, []byte("one"))
	c.wantClosed()
	runtest.Until(t, 10*time.Second, "the reply behind the failure is released", func() bool { return late.n.Load() == 1 })
	if n := s.Stats().Failed; n != 1 {
		t.Fatalf("%d failed connections", n)
	}
}

func TestARequestIsAnsweredOnce(t *testing.T) {
	got := make(chan any, 1)
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		respond(r, nil)
		defer func() { got <- recover() }()
		r.ReplyNothing()
	})})
	dial(t, s).send(requestFrame(0, 1, nil))
	if v := <-got; v == nil {
		t.Fatal("a second reply was taken")
	}
}

func TestFramesInPiecesOfAnySize(t *testing.T) {
	s := startServer(t, Options{Handler: echo})
	rapid.Check(t, func(rt *rapid.T) {
		c := dial(t, s)
		defer c.Close()
		var all []byte
		var bodies [][]byte
		for i := range rapid.IntRange(1, 10).Draw(rt, "frames") {
			n := rapid.OneOf(rapid.IntRange(0, 700), rapid.IntRange(0, 200<<10)).Draw(rt, "size")
			body := make([]byte, n)
			for j := 0; j+8 <= n; j += 8 {
				binary.BigEndian.PutUint64(body[j:], uint64(i)<<32|uint64(j))
			}
			bodies = append(bodies, body)
			all = append(all, requestFrame(0, int32(i), body)...)
		}
		cuts := rapid.SliceOfN(rapid.IntRange(1, len(all)), 0, 6).Draw(rt, "cuts")
		go func() {
			for _, n := range cuts {
				n = min(n, len(all))
				if _, err := c.Write(all[:n]); err != nil {
					return
				}
				all = all[n:]
			}
			_, _ = c.Write(all)
		}()
		for i, body := range bodies {
			c.want(int32(i), body)
		}
	})
	runtest.Until(t, 10*time.Second, "no memory is charged", func() bool { st := s.Stats(); return st.InputBytes == 0 && st.InFlight == 0 })
}

// A producer that missed these replies would resend records that are already in the log.
func TestRepliesBeforeARefusedFrameAreSent(t *testing.T) {
	for name, frame := range map[string][]byte{
		"too long":         binary.BigEndian.AppendUint32(nil, 101<<20),
		"header too short": {0, 0, 0, 3, 1, 2, 3},
		"control too long": {1, 0x10, 0, 0, 0, 3},
	} {
		t.Run(name, func(t *testing.T) {
			p := newParked()
			s := startServer(t, Options{Handler: p})
			c := dial(t, s)
			c.send(requestFrame(0, 1, nil))
			r := p.take(1)[0]
			c.send(frame)
			runtest.Until(t, 10*time.Second, "it is refused", func() bool { st := s.Stats(); return st.TooLarge+st.Malformed == 1 })
			c.send(requestFrame(0, 2, nil))
			respond(r, []byte("one"))
			c.want(1, []byte("one"))
			c.wantClosed()
			runtest.Until(t, 10*time.Second, "all is over", func() bool { st := s.Stats(); return st.InputBytes == 0 && st.InFlight == 0 && st.Paused == 0 })
			if n := s.Stats().Requests; n != 1 {
				t.Errorf("%d requests were begun", n)
			}
		})
	}
}

// The client is still sending the refused frame when its last replies go out. Closing then would reset it and lose them.
func TestRepliesBeforeARefusedFrameSurviveItsUnreadBytes(t *testing.T) {
	p := newParked()
	s := startServer(t, Options{Handler: p})
	c := dial(t, s)
	c.send(requestFrame(0, 1, nil))
	c.send(requestFrame(0, 2, nil))
	rs := p.take(2)
	go func() {
		_, _ = c.Write(binary.BigEndian.AppendUint32(nil, 101<<20))
		_, _ = c.Write(make([]byte, 64<<20))
	}()
	runtest.Until(t, 10*time.Second, "it is refused", func() bool { return s.Stats().TooLarge == 1 })
	body := make([]byte, 1<<20)
	respond(rs[0], body)
	respond(rs[1], body)
	runtest.Until(t, 10*time.Second, "they are on their way", func() bool { return s.Stats().BytesOut > 1<<20 })
	c.want(1, body)
	c.want(2, body)
}
