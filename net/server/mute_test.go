package server

import (
	"context"
	"testing"
	"time"

	"millrace/net/runtest"
)

// muting answers each request with its body, after it has muted the connection for d.
func muting(d time.Duration) Handler {
	return handlerFunc(func(r *Request) {
		r.Conn.Mute(d)
		echo(r)
	})
}

func TestAMuteSpacesPipelinedRequestsEvenAfterTheClientHasClosed(t *testing.T) {
	const pause = 30 * time.Millisecond
	began := make(chan time.Time, 3)
	c := dial(t, startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		began <- time.Now()
		r.Conn.Mute(pause)
		r.Conn.Mute(time.Millisecond) // does not shorten the mute
		r.ReplyNothing()
	})}))
	c.send(append(append(requestFrame(0, 1, nil), requestFrame(0, 2, nil)...), requestFrame(0, 3, nil)...))
	_ = c.Close()
	runtest.Until(t, 10*time.Second, "all requests begin", func() bool { return len(began) == cap(began) })
	for last := <-began; len(began) > 0; {
		next := <-began
		if next.Sub(last) < pause {
			t.Errorf("a request began %v after the one before it", next.Sub(last))
		}
		last = next
	}
}

func TestAMutedConnectionDelaysNeitherOthersNorTheShutdown(t *testing.T) {
	s := startServer(t, Options{Handler: muting(time.Hour), Loops: 1})
	c := dial(t, s)
	c.send(append(append(requestFrame(3, 1, nil), requestFrame(3, 2, nil)...), requestFrame(3, 3, nil)...))
	c.want(1, nil)
	other := dial(t, s)
	other.send(requestFrame(3, 9, nil))
	other.want(9, nil)
	s.Unmute()
	c.want(2, nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Error(err)
	}
	c.wantClosed()
}
