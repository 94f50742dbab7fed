package stream

import (
	"fmt"
	"net"

	"golang.org/x/sys/unix"

	"millrace/segment"
)

// tlsBufferBytes is a multiple of the largest TLS record.
const tlsBufferBytes = 64 << 10

// tlsLayer encrypts what a socket sends. It is also the connection below TLS, which passes the TLS records through the
// socket's own system calls, so that waits and bytes are measured as on a plaintext connection.
type tlsLayer struct {
	net.Conn
	socket *socket
	plain  []byte           // collects ranges, so that small ones share a TLS record; owned by the writing goroutine
	record [1]segment.Range // guarded by crypto/tls, which makes one write at a time
}

func newTLSLayer(s *socket) *tlsLayer {
	t := &tlsLayer{Conn: s.conn.TCP, socket: s}
	s.conn.Intercept(t)
	return t
}

// Read receives TLS records.
func (t *tlsLayer) Read(p []byte) (int, error) { return t.socket.receive(p) }

// Write sends TLS records.
func (t *tlsLayer) Write(p []byte) (int, error) {
	t.record[0] = segment.Range{Mem: p, Len: len(p)}
	if err := t.socket.send(t.record[:]); err != nil {
		return 0, err
	}
	return len(p), nil
}

// encrypt sends ranges through TLS.
func (t *tlsLayer) encrypt(ranges []segment.Range) error {
	if t.plain == nil {
		t.plain = make([]byte, tlsBufferBytes)
	}
	used := 0
	for _, r := range ranges {
		for done := 0; done < r.Len; {
			n, err := copyRange(t.plain[used:min(len(t.plain), used+r.Len-done)], r, done)
			if err != nil {
				return err
			}
			if done, used = done+n, used+n; used == len(t.plain) {
				if _, err := t.socket.conn.Write(t.plain); err != nil {
					return err
				}
				used = 0
			}
		}
	}
	_, err := t.socket.conn.Write(t.plain[:used])
	return err
}

// copyRange copies bytes of r, from position from on, to dst.
func copyRange(dst []byte, r segment.Range, from int) (int, error) {
	if r.Mem != nil {
		return copy(dst, r.Mem[from:]), nil
	}
	switch n, err := unix.Pread(r.Fd, dst, r.Off+int64(from)); {
	case err == unix.EINTR:
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("read a segment file: %w", err)
	case n == 0:
		return 0, errShortFile
	default:
		return n, nil
	}
}
