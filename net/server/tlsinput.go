package server

import (
	"fmt"
	"io"
)

// decrypt consumes the ciphertext that gnet, the event loop library, has read from the connection. While much of a large
// request frame is still missing, decrypt also reads more from the socket itself. It stops after readTurnBytes, so that the
// loop can serve other connections.
//
// epoll would not report a complete TLS record that is left inside crypto/tls. decrypt therefore decrypts all complete
// records, even if c pauses for backpressure meanwhile. The plaintext is then held until c resumes, like the input of a
// plaintext connection.
func (l *loop) decrypt(c *Conn, ciphertext []byte) error {
	t := c.tls
	defer func() { t.buffers.in = nil }()
	bytesRead := 0
	for {
		t.buffers.in = ciphertext
		t.receivedBytes += len(ciphertext)
		bytesRead += len(ciphertext)
		if err := l.decryptBuffered(c); err != nil {
			return err
		}
		if c.detached || t.clientClosed {
			return nil // the handler has taken the socket, or the client has sent close_notify
		}
		socketDrained := len(ciphertext) < readBufferBytes // the last read did not fill its buffer
		if socketDrained || bytesRead >= readTurnBytes || !c.in.wantsDirectRead() {
			return nil // gnet reports any further input
		}
		ciphertext = l.tlsScratch().cipherIn[:]
		n, err := l.readSocket(c, ciphertext)
		if n == 0 {
			return err // nil if the socket is only empty
		}
		ciphertext = ciphertext[:n]
	}
}

// decryptBuffered decrypts all complete TLS records that have been received, and passes the plaintext on to the assembly
// of frames (input.go), which begins the requests. If much of the current frame is missing (wantsDirectRead), the
// plaintext goes straight into the frame's buffer. Otherwise it goes through the loop's scratch memory.
func (l *loop) decryptBuffered(c *Conn) (err error) {
	t := c.tls
	for !c.detached {
		into := l.tlsScratch().plainIn[:]
		direct := c.in.wantsDirectRead()
		if direct {
			if into, err = l.frameSpace(c); err != nil {
				return err
			}
		}
		n, readErr := t.read(into)
		// The plaintext that came before a read error is still consumed.
		if direct {
			err = l.frameFilled(c, n)
		} else {
			err = l.consumeOrHold(c, into[:n])
		}
		if err != nil {
			return err
		}
		if readErr != nil {
			return readErr
		}
		if n < len(into) { // only a full buffer can have left plaintext behind
			return nil
		}
	}
	return nil
}

// read decrypts the TLS records received so far into b, until b is full or no complete record is left.
func (t *tlsSession) read(b []byte) (n int, err error) {
	n = copy(b, t.unread) // plaintext from before the server adopted the connection comes first
	t.unread = t.unread[n:]
	for n < len(b) && err == nil {
		var decrypted int
		ciphertextBefore := len(t.buffers.in)
		decrypted, err = t.conn.Read(b[n:])
		n += decrypted
		// Count the ciphertext that crypto/tls has taken since it last returned plaintext. crypto/tls may be buffering all of it,
		// so the read fails if a client sends too much.
		t.bytesWithoutData += ciphertextBefore - len(t.buffers.in)
		if decrypted > 0 {
			t.bytesWithoutData = 0
		} else if t.bytesWithoutData > maxBytesWithoutData {
			err = errWithoutData
		}
	}
	switch err {
	case nil, errNoInput: // b is full, or the ciphertext is used up
		return n, nil
	case io.EOF: // close_notify
		t.clientClosed = true
		return n, nil
	}
	return n, fmt.Errorf("decrypt: %w", err)
}
