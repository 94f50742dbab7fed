package server

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"millrace/net/wire"
)

func connectionsOf(t *testing.T, s *Server) (all []ConnInfo) {
	t.Helper()
	if err := s.Connections(t.Context(), func(c ConnInfo) { all = append(all, c) }); err != nil {
		t.Fatal(err)
	}
	return all
}

func TestAConnectionIsDescribedAndClosed(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		go func() {
			r.NoteTopic("orders")
			r.Conn.Mute(time.Hour)
			respond(r, make([]byte, 1000))
		}()
	})})
	c := dial(t, s)
	c.send(requestFrame(wire.KeyProduce, 1, make([]byte, 1<<20)))
	c.want(1, make([]byte, 1000))
	info := connectionsOf(t, s)[0]
	if info.ID != "t" || !slices.Equal(info.Produced, []string{"orders"}) || info.Fetched != nil || !info.Throttled || info.ThrottledFor > info.Age {
		t.Errorf("got %+v", info)
	}
	for _, wantOpen := range []bool{true, false} {
		reported := false
		wasOpen, err := s.Disconnect(t.Context(), info.ConnID, func(ConnInfo) { reported = true })
		if err != nil || wasOpen != wantOpen || reported != wantOpen {
			t.Errorf("open: %t, reported: %t, error %v; want %t", wasOpen, reported, err, wantOpen)
		}
	}
	c.wantClosed()
}

func TestRatesCountEveryByte(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{Handler: echo})
	c, body := dial(t, s), make([]byte, 1<<20)
	request := requestFrame(wire.KeyProduce, 1, body)
	c.send(request)
	c.want(1, body)
	info := connectionsOf(t, s)[0]
	r := info.Rates
	if info.Age < 2*RateWindow && (int(r.BytesIn/r.Requests+0.5) != len(request) || int(r.BytesOut/r.Requests+0.5) != len(frameOf(1, body))) {
		t.Errorf("one request of %d bytes has the rates %+v", len(request), r)
	}
}

// The visitor uses the only loop, which it could not if the listing held that.
func TestAListingHasEachConnectionOnceWhileOthersClose(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{Handler: echo, Loops: 1})
	const total, closing = inspectBatchSize + 100, 50
	for range total {
		c := dial(t, s)
		c.send(requestFrame(wire.KeyFetch, 1, nil))
		c.want(1, nil)
	}
	seen := map[uint64]int{}
	err := s.Connections(t.Context(), func(c ConnInfo) {
		seen[c.ConnID]++
		if len(seen) > closing {
			return
		}
		if wasOpen, err := s.Disconnect(t.Context(), c.ConnID, func(ConnInfo) {}); err != nil || !wasOpen {
			t.Errorf("open: %t, error %v", wasOpen, err)
		}
	})
	if left := len(connectionsOf(t, s)); err != nil || len(seen) != total || left != total-closing {
		t.Errorf("saw %d of %d connections, and %d are left; error %v", len(seen), total, left, err)
	}
}

func TestAListingDoesNotWaitForAStuckLoop(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{Handler: echo, Loops: 1})
	ctx, cancel := context.WithCancel(t.Context())
	s.loops[0].post(TaskFunc(func() {
		cancel()
		<-t.Context().Done()
	}))
	if err := s.Connections(ctx, func(ConnInfo) {}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
