package server

import (
	"fmt"
	"io"
)

// decrypt consumes the ciphertext that gnet has read from c, and reads on while a large frame is incomplete. It leaves no
// complete record inside crypto/tls, where epoll would not report it. If c pauses, the plaintext is held like any input.
func (l *loop) decrypt(c *Conn, ciphertext []byte) error {
	t := c.tls
	defer func() { t.buffers.in = nil }()
	for turn := 0; ; {
		t.buffers.in = ciphertext
		t.received += len(ciphertext)
		turn += len(ciphertext)
		if err := l.decryptBuffered(c); err != nil {
			return err
		}
		socketDrained := len(ciphertext) < readBuffer
		sessionOver := c.detached || t.ended
		if socketDrained || turn >= readTurn || !c.in.wantsDirectRead() || sessionOver {
			return nil
		}
		ciphertext = l.tlsScratch().cipherIn[:]
		n, err := l.readSocket(c, ciphertext)
		if n == 0 {
			return err
		}
		ciphertext = ciphertext[:n]
	}
}

// decryptBuffered consumes all complete records. The rest of a large frame goes straight into the frame's buffer.
func (l *loop) decryptBuffered(c *Conn) (err error) {
	t := c.tls
	for more := true; more && err == nil && !c.detached; {
		into := l.tlsScratch().plainIn[:]
		direct := c.in.wantsDirectRead()
		if direct {
			if into, err = l.frameSpace(c); err != nil {
				return err
			}
		}
		n, readErr := t.read(into)
		if direct {
			err = l.frameFilled(c, n)
		} else {
			err = l.consumeOrHold(c, into[:n])
		}
		if err == nil {
			err = readErr
		}
		more = n == len(into)
	}
	return err
}

// read decrypts the TLS records received so far into b, until b is full or no complete record is left.
func (t *tlsSession) read(b []byte) (n int, err error) {
	n = copy(b, t.unread)
	t.unread = t.unread[n:]
	for n < len(b) && err == nil {
		var more int
		available := len(t.buffers.in)
		more, err = t.conn.Read(b[n:])
		n += more
		t.withoutData += available - len(t.buffers.in)
		if more > 0 {
			t.withoutData = 0
		} else if t.withoutData > maxWithoutData {
			err = errWithoutData
		}
	}
	switch err {
	case nil, errNoInput:
		return n, nil
	case io.EOF:
		t.ended = true
		return n, nil
	}
	return n, fmt.Errorf("decrypt: %w", err)
}
