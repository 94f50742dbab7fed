package selftest

import (
	"context"
	"encoding/binary"
	"net"
	"time"

	"millrace/broker/base/extension/hardware"
	"millrace/net/peer"
)

// ServeLink answers each frame of another broker's test with one byte, and closes c. Package call would allocate memory for each
// frame, which costs more than replication does and would understate a fast network.
func (s *Service) ServeLink(c net.Conn) {
	defer c.Close()
	defer s.served.Add(-1)
	if s.served.Add(1) > 2*maxLinks { // the links of an aborted test may still be open
		return
	}
	defer context.AfterFunc(s.Running, func() { c.Close() })()
	var frame []byte
	for err := c.SetDeadline(time.Now().Add(hardware.Timeout)); err == nil; {
		if frame, err = peer.ReadFrame(c, frame, blockBytes); err == nil {
			_, err = c.Write([]byte{0})
		}
	}
}

func (s *Service) testLink(t schedule, l *hardware.Link) error {
	c, err := s.Dial(t.ctx, l.To)
	if err != nil {
		return err
	}
	context.AfterFunc(t.ctx, func() { c.Close() })
	if err := t.latency(linkLatency, &l.Speed, sender(c, 0)); err != nil {
		return err
	}
	return t.rate(linkRate, &l.Speed, maxTotalBytes, sender(c, blockBytes))
}

// sender returns a function that sends a frame of n bytes and waits for an answer. Several goroutines may call it at once.
func sender(c net.Conn, n uint32) func() error {
	frame := make([]byte, 4+n)
	binary.BigEndian.PutUint32(frame, n)
	return func() error {
		_, err := c.Write(frame)
		if err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		return err
	}
}
