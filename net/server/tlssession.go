package server

import (
	"bufio"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"time"

	"millrace/net/tlsconf"
)

const (
	// recordHandshake is the first byte of a TLS record that holds handshake messages.
	recordHandshake = 0x16
	// Responses are encrypted ("sealed") in pieces, one for each system call. maxSealBytes is the largest piece.
	maxSealBytes = scratchSize
	// restrictedSealBytes is the largest piece while socket memory is short (socketmemory_linux.go). It is smaller because
	// the part of a piece that the socket does not accept stays in memory.
	restrictedSealBytes = 2 * tlsconf.RecordBytes
	// maxControlBytes bounds the alerts and the answers to key updates that wait to be sent with the next piece.
	maxControlBytes = 4 << 10
	// maxBytesWithoutData bounds the ciphertext that a client may send without yielding plaintext. It exceeds the largest
	// TLS record. Without this bound, crypto/tls would keep up to 256 KiB of an unfinished handshake message.
	maxBytesWithoutData = tlsconf.RecordBytes + 4<<10
)

// tlsSession is the TLS state of a connection after its handshake. Its tls.Conn reads from and writes to memory buffers,
// and the event loop moves the ciphertext between those and the socket (tlsinput.go, tlsoutput.go). Only the connection's event
// loop uses it.
type tlsSession struct {
	conn    *tls.Conn
	socket  *tlsconf.Socket // the transport of conn; it forwards to buffers, or to a real socket after detach
	buffers memoryConn
	unread  []byte // plaintext that another component read from conn before Server.Adopt; it is the first input

	// sealedBytes is the number of plaintext bytes at the head of the connection's queue whose ciphertext is in buffers.out.
	// They count as sent only when the socket has all of that ciphertext. So, as on a plaintext connection, an empty queue
	// means that the socket has accepted every response.
	sealedBytes int
	heldOutput  *buffer // holds buffers.out while the socket is full; otherwise buffers.out is in the loop's tlsScratch

	handshakeBytes   int // bytes received during the handshake, to estimate the session's memory
	bytesWithoutData int // bytes that crypto/tls has taken since it last returned plaintext

	receivedBytes int  // bytes of ciphertext since the connection was opened, to estimate its memory until it has logged in
	clientClosed  bool // the client has sent close_notify
}

// tlsScratch is the memory that the TLS connections of one loop use in turn.
type tlsScratch struct {
	cipherIn, plainIn [readBufferBytes]byte
	plainOut          *bufio.Writer                            // lets small parts share a TLS record
	cipherOut         [maxSealBytes + tlsconf.RecordBytes]byte // with room for the headers and tags of the records
}

// tlsScratch returns the loop's scratch memory, which is allocated on first use.
func (l *loop) tlsScratch() *tlsScratch {
	if l.scratch == nil {
		l.scratch = &tlsScratch{plainOut: bufio.NewWriterSize(nil, tlsconf.RecordBytes)}
	}
	return l.scratch
}

// memoryConn is a transport that never blocks: the loop provides the input and takes the output.
type memoryConn struct {
	in, out      []byte // ciphertext that waits to be decrypted (in) or sent (out)
	sealing      bool   // tlsSession.seal is encrypting responses; any other write is an alert or a key update
	controlBytes int    // bytes of alerts and key updates written since the last piece of responses
}

var (
	// errNoInput means that memoryConn.in is empty. It is a timeout, because crypto/tls treats that as temporary: it keeps
	// a partial record and lets Read be called again.
	errNoInput        = os.ErrDeadlineExceeded
	errWithoutData    = errors.New("client sends TLS records without data")
	errCiphertextFull = errors.New("client requests TLS key updates without reading")
)

func (m *memoryConn) Read(b []byte) (int, error) {
	if len(m.in) == 0 {
		return 0, errNoInput
	}
	n := copy(b, m.in)
	m.in = m.in[n:]
	return n, nil
}

// Write appends to m.out. Responses are already bounded by the size of a piece. Other output is bounded here, because a
// client could otherwise grow the buffer without limit by requesting key updates.
func (m *memoryConn) Write(b []byte) (int, error) {
	if !m.sealing {
		m.controlBytes += len(b)
		if m.controlBytes > maxControlBytes {
			return 0, errCiphertextFull
		}
	}
	m.out = append(m.out, b...)
	return len(b), nil
}

func (*memoryConn) Close() error                     { return nil }
func (*memoryConn) LocalAddr() net.Addr              { return nil }
func (*memoryConn) RemoteAddr() net.Addr             { return nil }
func (*memoryConn) SetDeadline(time.Time) error      { return nil }
func (*memoryConn) SetReadDeadline(time.Time) error  { return nil }
func (*memoryConn) SetWriteDeadline(time.Time) error { return nil }

// detach moves the session onto the blocking socket nc, for Request.Detach, and returns the TLS connection. The loop must
// not use the session afterwards. detach fails and closes nc if ciphertext is still buffered, because those bytes would be
// lost.
func (t *tlsSession) detach(nc net.Conn) (net.Conn, error) {
	if len(t.buffers.in) > 0 || len(t.buffers.out) > 0 {
		_ = nc.Close()
		return nil, errors.New("detach connection: the client did not wait for an answer")
	}
	t.socket.Conn = nc
	return t.conn, nil
}
