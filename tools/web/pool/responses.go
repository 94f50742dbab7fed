package pool

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"

	"millrace/net/fair"
)

const (
	// allResponseBytes bounds the memory for the Kafka responses of the clients that requests have opened.
	allResponseBytes = 64 << 20
	// freeResponseBytes is the size of a response that needs no reservation.
	freeResponseBytes = 64 << 10
)

// meteredConn reserves the memory of each Kafka response before the client learns its size and allocates it. A fetch
// returns a whole batch, however little it asks for. The reservation lasts until the next response or Close.
type meteredConn struct {
	net.Conn
	hold   *fair.Hold
	ctx    context.Context // ends at Close
	cancel func()

	in   *bufio.Reader // holds back the size of a response
	left int           // the bytes of the response that have not been read
}

func newMeteredConn(c net.Conn, hold *fair.Hold) *meteredConn {
	ctx, cancel := context.WithCancel(context.Background())
	return &meteredConn{Conn: c, hold: hold, ctx: ctx, cancel: cancel, in: bufio.NewReaderSize(c, 4)}
}

func (c *meteredConn) Read(b []byte) (n int, err error) {
	if c.left == 0 {
		if err := c.beginResponse(); err != nil {
			return 0, err
		}
	}
	n, err = c.in.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

func (c *meteredConn) beginResponse() error {
	size, err := c.in.Peek(4)
	if err != nil {
		return err
	}
	c.left = len(size) + int(binary.BigEndian.Uint32(size))
	err = c.hold.Set(c.ctx, int64(max(c.left-len(size)-freeResponseBytes, 0)))
	if c.ctx.Err() != nil { // Close may have come before Set
		c.hold.Release()
		return net.ErrClosed
	}
	return err
}

func (c *meteredConn) Close() error {
	c.cancel()
	c.hold.Release()
	return c.Conn.Close()
}
