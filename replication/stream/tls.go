package stream

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/net/tlsconf"
	"millrace/segment"
)

const (
	// tlsPieceBytes is how much of a segment.Range, which is a span of memory or of a file, is encrypted at a time.
	tlsPieceBytes = 4 * tlsconf.RecordBytes
	// tlsSendBytes is how much ciphertext is collected for one system call. Copying it within the CPU cache costs much less
	// than a system call and a packet for each TLS record.
	tlsSendBytes = 2 * tlsPieceBytes
	// maxCiphertextBytes bounds the unsent ciphertext. This side's own data never reaches the bound, because it is sent as
	// soon as there are tlsSendBytes of it. The bound is for a peer that keeps requesting TLS key updates, whose answers pile up.
	maxCiphertextBytes = 4 * tlsSendBytes
)

var errCiphertextFull = errors.New("the peer requests too many TLS key updates")

// tlsLayer encrypts what a socket sends. It is also the net.Conn below crypto/tls, and passes the TLS records through the
// socket's own system calls, so that waits and bytes are measured as on a plaintext connection:
//
//	writing   t.encryptAndSend -> t.plain -> crypto/tls -> t.Write -> t.ciphertext -> t.send -> socket.send -> network
//	reading   network -> socket.receive -> t.Read -> crypto/tls -> socket.Read
//
// The arrows show the flow of the data, and t is the tlsLayer.
type tlsLayer struct {
	net.Conn // the TCP connection, for all methods but Read and Write
	socket   *socket
	// Owned by the writing goroutine.
	plain      *bufio.Writer    // buffers plaintext, so that small ranges share a TLS record
	fileBuffer []byte           // the current piece of a file range
	sendRanges [1]segment.Range // the argument of socket.send, kept here to save an allocation

	// mu guards ciphertext, to which crypto/tls also adds on the reading goroutine: alerts, and answers to key updates.
	// Those go out with the next send.
	mu         sync.Mutex
	ciphertext []byte
}

// newTLSLayer inserts a tlsLayer between the established TLS connection of s and its TCP connection.
func newTLSLayer(s *socket) *tlsLayer {
	t := &tlsLayer{Conn: s.conn.TCP, socket: s, plain: bufio.NewWriterSize(s.conn, tlsconf.RecordBytes)}
	s.conn.Intercept(t)
	return t
}

// Read is called by crypto/tls, and receives TLS records from the socket.
func (t *tlsLayer) Read(p []byte) (int, error) { return t.socket.receive(p) }

// Write is called by crypto/tls, and collects TLS records until send writes them to the socket.
func (t *tlsLayer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.ciphertext)+len(p) > maxCiphertextBytes {
		return 0, errCiphertextFull
	}
	t.ciphertext = append(t.ciphertext, p...)
	return len(p), nil
}

// send writes the collected records to the socket if they have at least minBytes. Otherwise they stay for a later call.
func (t *tlsLayer) send(minBytes int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.ciphertext) < minBytes {
		return nil
	}
	t.sendRanges[0] = segment.Range{Mem: t.ciphertext, Len: len(t.ciphertext)}
	t.ciphertext = t.ciphertext[:0] // mu keeps Write from overwriting the bytes while they are sent
	return t.socket.send(t.sendRanges[:])
}

// encryptAndSend sends ranges through TLS. When it returns nil, all of their ciphertext has been written to the socket.
func (t *tlsLayer) encryptAndSend(ranges []segment.Range) error {
	for _, r := range ranges {
		for done := 0; done < r.Len; {
			piece, err := t.readPiece(r, done)
			if err != nil {
				return err
			}
			if _, err := t.plain.Write(piece); err != nil {
				return err
			}
			if err := t.send(tlsSendBytes); err != nil {
				return err
			}
			done += len(piece)
		}
	}
	if err := t.plain.Flush(); err != nil {
		return err
	}
	return t.send(1) // a minimum of one byte sends whatever is left
}

// readPiece returns up to tlsPieceBytes of r, starting at position pos within r. The bytes are valid until the next call.
func (t *tlsLayer) readPiece(r segment.Range, pos int) ([]byte, error) {
	size := min(r.Len-pos, tlsPieceBytes)
	if r.Mem != nil {
		return r.Mem[pos : pos+size], nil
	}
	if t.fileBuffer == nil {
		t.fileBuffer = make([]byte, tlsPieceBytes)
	}
	switch n, err := unix.Pread(r.Fd, t.fileBuffer[:size], r.Off+int64(pos)); {
	case err == unix.EINTR:
		return nil, nil // an empty piece makes encryptAndSend retry at the same position
	case err != nil:
		return nil, fmt.Errorf("read a segment file: %w", err)
	case n == 0:
		return nil, errShortFile
	default:
		return t.fileBuffer[:n], nil
	}
}
