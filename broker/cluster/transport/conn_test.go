package transport

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"millrace/replication/quorum"
)

func encode(messages ...message) []byte {
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	for _, m := range messages {
		for more := true; more; {
			more, _ = m.writeChunk(w)
		}
	}
	w.Flush()
	return b.Bytes()
}

// pipe returns a running connection without socket buffers, its other end, and the result of run.
func pipe(t *testing.T, h Handler) (*conn, net.Conn, <-chan error) {
	near, far := net.Pipe()
	t.Cleanup(func() { far.Close() })
	c := newConn(t.Context(), near, 7, processID{}, time.Minute)
	ended := make(chan error, 1)
	go func() { ended <- c.run(discard{}, h) }()
	return c, far, ended
}

type discard struct{}

func (discard) Receive([]byte) error     { return nil }
func (discard) PeerClosed(quorum.NodeID) {}

func TestFrameOvertakesALargeRequest(t *testing.T) {
	c, far, _ := pipe(t, echo)
	go c.call(t.Context(), AdminLane, make([]byte, 1<<20))
	r := bufio.NewReader(far)
	if _, err := r.Peek(1); err != nil { // the request has begun
		t.Fatal(err)
	}
	c.sendFrame(frameFrom(1, 0))
	if m, err := (&messageReader{r: r}).next(); err != nil || m.kind != kindFrame {
		t.Errorf("the first complete message has kind %d: %v", m.kind, err)
	}
}

func TestFramesForANodeThatDoesNotReadAreDropped(t *testing.T) {
	c, _, _ := pipe(t, echo)
	for _, frame := range [][]byte{frameFrom(1, 1<<20), frameFrom(1, 0)} {
		for range 2 * maxQueuedFrames {
			c.sendFrame(frame)
		}
		if n := c.queuedFrameBytes.Load(); n > maxQueuedFrameBytes {
			t.Errorf("%d bytes are queued", n)
		}
	}
}

func TestProtocolViolationsEndTheConnection(t *testing.T) {
	var flood []message
	for id := range uint64(MaxCalls + 1) {
		flood = append(flood, message{AdminLane, kindRequest, id, nil})
	}
	for name, input := range map[string][]byte{
		"unknown lane":       encode(message{lane: 9, kind: kindRequest}),
		"frame on call lane": encode(message{AdminLane, kindFrame, 0, frameFrom(7, 0)}),
		"unexpected reply":   encode(message{AdminLane, kindReply, 1, nil}),
		"frame too large":    encode(message{quorumLane, kindFrame, 0, frameFrom(7, quorum.MaxFrameBytes)}),
		"too many calls":     encode(flood...),
	} {
		t.Run(name, func(t *testing.T) {
			_, far, ended := pipe(t, func(ctx context.Context, _ int32, _ []byte) []byte { <-ctx.Done(); return nil })
			go far.Write(input)
			if err := receive(t, ended); !errors.Is(err, errProtocol) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func FuzzConnection(f *testing.F) {
	f.Add(encode(message{lane: quorumLane}, message{quorumLane, kindFrame, 0, frameFrom(7, 3)}))
	f.Add(encode(message{BrokerLane, kindRequest, 1, []byte("request")}, message{BrokerLane, kindReply, 1, nil}))
	f.Fuzz(func(t *testing.T, input []byte) {
		_, far, ended := pipe(t, echo)
		go io.Copy(io.Discard, far)
		_, _ = far.Write(input)
		far.Close()
		receive(t, ended)
	})
}
