package call

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	self, other = 1, 2
	timeout     = 10 * time.Second
)

// pair is a Client and the Server of another broker, connected in memory. The handlers of both echo the group of a
// DeleteGroups request, once the test lets them.
type pair struct {
	*Client
	server  *Server
	held    chan func() // the replies of the handlers, in the order of their start
	dials   atomic.Int32
	refuse  atomic.Bool
	crash   context.CancelFunc // ends the server's connections so far
	serving context.Context
}

func newPair(t *testing.T) *pair {
	p := &pair{held: make(chan func(), 2*maxCalls)}
	log := slog.New(slog.DiscardHandler)
	p.server = NewServer(p.handler, log)
	p.serving, p.crash = context.WithCancel(t.Context())
	p.Client = NewClient(ClientOptions{NodeID: self, Dial: p.dial, Local: p.handler, Timeout: timeout, Logger: log})
	t.Cleanup(p.Close)
	return p
}

var errRefused = errors.New("connection refused")

func (p *pair) dial(context.Context, int32) (net.Conn, error) {
	p.dials.Add(1)
	if p.refuse.Load() {
		return nil, errRefused
	}
	near, far := net.Pipe()
	go p.server.Serve(p.serving, self, far)
	return near, nil
}

func (p *pair) handler(key, _ int16) Handler {
	if key != kmsg.DeleteGroups.Int16() {
		return nil
	}
	return func(_ int32, req kmsg.Request, reply func(kmsg.Response)) {
		group := req.(*kmsg.DeleteGroupsRequest).Groups[0]
		p.held <- func() { reply(&kmsg.DeleteGroupsResponse{Groups: []kmsg.DeleteGroupsResponseGroup{{Group: group}}}) }
	}
}

type result struct {
	echo string
	err  error
}

func (p *pair) start(node int32, text string) chan result {
	c := make(chan result, 2)
	p.Call(node, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{text}}, func(resp kmsg.Response, err error) {
		if err != nil {
			c <- result{err: err}
			return
		}
		c <- result{echo: resp.(*kmsg.DeleteGroupsResponse).Groups[0].Group}
	})
	return c
}

// expect checks that a call has ended exactly once, without the passing of time.
func expect(t *testing.T, c chan result, echo string, err error) {
	t.Helper()
	synctest.Wait()
	if len(c) != 1 {
		t.Fatalf("the call has ended %d times", len(c))
	}
	if got := <-c; got.echo != echo || !errors.Is(got.err, err) {
		t.Errorf("result %q, %v; want %q, %v", got.echo, got.err, echo, err)
	}
}

func (p *pair) roundTrip(t *testing.T, node int32) {
	t.Helper()
	c := p.start(node, "again")
	(<-p.held)()
	expect(t, c, "again", nil)
}

func forBothNodes(t *testing.T, test func(t *testing.T, p *pair, node int32)) {
	for name, node := range map[string]int32{"local": self, "remote": other} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newPair(t), node) }) })
	}
}

func TestASlowCallDelaysNoOther(t *testing.T) {
	forBothNodes(t, func(t *testing.T, p *pair, node int32) {
		slow, answerSlow := p.start(node, "slow"), <-p.held
		p.roundTrip(t, node)
		answerSlow()
		expect(t, slow, "slow", nil)
	})
}

func TestALateResponseIsDropped(t *testing.T) {
	forBothNodes(t, func(t *testing.T, p *pair, node int32) {
		slow, answerSlow := p.start(node, "slow"), <-p.held
		p.roundTrip(t, node)
		time.Sleep(timeout)
		synctest.Wait()
		answerSlow()
		expect(t, slow, "", ErrTimeout)
		p.roundTrip(t, node)
		if p.dials.Load() > 1 {
			t.Error("a connection that answers was replaced")
		}
	})
}

func TestCallsAreBoundedAndEndAtClose(t *testing.T) {
	forBothNodes(t, func(t *testing.T, p *pair, node int32) {
		first := p.start(node, "first")
		for range maxCalls - 1 {
			p.start(node, "")
		}
		expect(t, p.start(node, "one too many"), "", ErrBusy)
		p.Close()
		expect(t, first, "", ErrClosed)
		expect(t, p.start(node, "late"), "", ErrClosed)
	})
}

func TestCallsFailAtOnceWithTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		c, _ := p.start(other, "a"), <-p.held
		p.Disconnect(other, io.ErrNoProgress)
		expect(t, c, "", io.ErrNoProgress)

		c, _ = p.start(other, "b"), <-p.held
		p.crash()
		expect(t, c, "", io.EOF)
	})
}

func TestASilentConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		c, _ := p.start(other, "a"), <-p.held
		time.Sleep(timeout)
		expect(t, c, "", ErrTimeout)
		p.roundTrip(t, other)
		if p.dials.Load() != 2 {
			t.Errorf("%d dials, want 2", p.dials.Load())
		}
	})
}

func TestRetriesDoNotDialFasterThanTheInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := newPair(t), time.Now()
		p.refuse.Store(true)
		for range 5 {
			if got := <-p.start(other, "a"); !errors.Is(got.err, errRefused) {
				t.Fatal(got.err)
			}
		}
		if took := time.Since(start); took != 4*redialInterval {
			t.Errorf("5 dials in %v", took)
		}
		p.refuse.Store(false)
		p.roundTrip(t, other)
	})
}

func TestATooLargeRequestFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		small := p.start(other, "small")
		expect(t, p.start(other, strings.Repeat("x", maxFrameBytes)), "", ErrTooLarge)
		(<-p.held)()
		expect(t, small, "small", nil)
	})
}

func TestTheServerClosesAConnectionWithABadFrame(t *testing.T) {
	good := appendFrame(nil, 1, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}})
	for name, frame := range map[string]string{
		"too large":       "\x7f\x00\x00\x00",
		"no header":       "\x00\x00\x00\x01x",
		"unknown API":     "\x00\x00\x00\x0c12345678\x7f\x00\x00\x00",
		"API not offered": string(appendFrame(nil, 1, kmsg.NewPtrMetadataRequest())),
		"truncated body":  "\x00\x00\x00\x0d" + string(good[4:4+requestHeaderBytes+1]),
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t)
			nc, _ := p.dial(t.Context(), other)
			nc.Write([]byte(frame))
			if _, err := nc.Read(make([]byte, 1)); err != io.EOF || len(p.held) > 0 {
				t.Errorf("%s: %v, %d handlers", name, err, len(p.held))
			}
		})
	}
}
