package pool

import (
	"context"
	"encoding/binary"
	"io"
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

	size   [4]byte
	unread []byte // of size
	left   int    // the bytes of the response that have not been read
}

func newMeteredConn(c net.Conn, hold *fair.Hold) *meteredConn {
	ctx, cancel := context.WithCancel(context.Background())
	return &meteredConn{Conn: c, hold: hold, ctx: ctx, cancel: cancel}
}

func (c *meteredConn) Read(b []byte) (n int, err error) {
	if c.left == 0 && len(c.unread) == 0 {
		if err := c.beginResponse(); err != nil {
			return 0, err
		}
	}
	if len(c.unread) > 0 {
		n = copy(b, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	n, err = c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

func (c *meteredConn) beginResponse() error {
	if _, err := io.ReadFull(c.Conn, c.size[:]); err != nil {
		return err
	}
	c.unread, c.left = c.size[:], int(binary.BigEndian.Uint32(c.size[:]))
	err := c.hold.Set(c.ctx, int64(max(c.left-freeResponseBytes, 0)))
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
