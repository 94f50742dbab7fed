package wiretest

import (
	"bytes"
	"net"
	"time"
)

// Conn is a connection whose other end has sent fixed bytes. It has only the methods that are declared here.
type Conn struct {
	net.Conn
	Sent     []byte // what was written
	received *bytes.Reader
}

// NewConn returns a connection from which received can be read.
func NewConn(received []byte) *Conn { return &Conn{received: bytes.NewReader(received)} }

// Read returns io.EOF after the received bytes.
func (c *Conn) Read(b []byte) (int, error) { return c.received.Read(b) }

// Write appends to Sent.
func (c *Conn) Write(b []byte) (int, error) {
	c.Sent = append(c.Sent, b...)
	return len(b), nil
}

// SetDeadline does nothing, because no method blocks.
func (*Conn) SetDeadline(time.Time) error { return nil }

// Close does nothing.
func (*Conn) Close() error { return nil }
