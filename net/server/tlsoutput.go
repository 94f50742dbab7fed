package server

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sendEncrypted is sendSome for a TLS connection. It encrypts the next piece of the responses, unless the socket has yet
// to accept the previous piece.
func (l *loop) sendEncrypted(c *Conn, left int) (n int, wait bool, err error) {
	t := c.tls
	if t.sealed == 0 {
		g := &l.gather
		defer g.reset()
		if err := l.collect(c, min(left, c.sealBytes())); err != nil || g.n == 0 {
			return 0, true, err // without an error, the first piece is being loaded
		}
		if err := t.seal(g, l.tlsScratch()); err != nil {
			t.buffers.out = nil
			return 0, false, fmt.Errorf("encrypt: %w", err)
		}
		l.n.bytesOut.Add(int64(len(t.buffers.out) - t.sealed))
	}
	wasHeld := t.heldBytes()
	sent, err := t.transmit(c.fd, c.head.unsentExceeds(t.sealed))
	if err != nil {
		return 0, false, err
	}
	if len(t.buffers.out) > 0 {
		if sent > 0 {
			c.stall.moved = l.now
		}
		l.noteSent(c, t.heldBytes()-wasHeld) // counts as memory of the socket
		return 0, true, l.s.writable.arm(c)
	}
	n, t.sealed = t.sealed, 0
	l.advanceOutput(c, n)
	return n, false, nil
}

// sealBytes returns the size of the next piece of c's responses.
func (c *Conn) sealBytes() int {
	if c.socket.restricted {
		return restrictedSealBytes
	}
	return maxSealBytes
}

// collectPiece copies the next bytes of a large file range from the page cache into the gather, because TLS cannot use
// sendfile. If they are not cached and the gather is empty, it starts to load them.
func (l *loop) collectPiece(c *Conn, p *Part, sent, left int) error {
	g := &l.gather
	n := l.cachedBytes(c, p, sent, min(left, scratchSize-g.used))
	if n == 0 {
		if g.n == 0 {
			l.loadBlock(c)
		}
		return nil
	}
	into := g.space(n)
	off := p.Off + int64(sent)
	got, err := l.prober.readNow(p.Fd, into, off, true)
	switch {
	case err != nil:
		p.reportDiskError(err)
		return fmt.Errorf("read response data at file position %d: %w", off, err)
	case got == 0:
		return errShortFile(p, sent)
	}
	g.used += got
	g.add(into[:got])
	return nil
}

// unsentExceeds reports whether more than n bytes of the response remain to be sent.
func (r *Request) unsentExceeds(n int) bool {
	n += r.sent
	for i := r.part; i < len(r.parts) && n >= 0; i++ {
		n -= r.parts[i].size()
	}
	return n < 0
}

// seal encrypts the gather into the loop's scratch memory.
//
// crypto/tls copies each record into a buffer of its own, to append the content type, and encrypts it there. That buffer is
// valid only during memoryConn.Write, which therefore copies the record again. Both copies write to the CPU cache. Sending
// each record from that buffer would save the second, but a system call and a packet for each record cost more.
func (t *tlsSession) seal(g *gather, scratch *tlsScratch) error {
	m := &t.buffers
	m.out = append(scratch.cipherOut[:0], m.out...) // the answer to a key update comes first
	m.sealing = true
	m.control = 0
	defer func() { m.sealing = false }()
	t.sealed = g.bytes
	scratch.plainOut.Reset(t.conn)
	for _, iov := range g.iov[:g.n] {
		if _, err := scratch.plainOut.Write(unsafe.Slice(iov.Base, iov.Len)); err != nil {
			return err
		}
	}
	return scratch.plainOut.Flush()
}

// transmit writes the unsent ciphertext, and moves what the socket does not accept out of the loop's scratch memory. more
// lets the kernel wait for the next piece before it sends a partial segment.
func (t *tlsSession) transmit(fd int, more bool) (n int, err error) {
	flags := unix.MSG_DONTWAIT | unix.MSG_NOSIGNAL
	if more {
		flags |= unix.MSG_MORE
	}
	out := t.buffers.out
	for errno := unix.EINTR; errno == unix.EINTR; {
		var sent uintptr
		sent, _, errno = unix.Syscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(out))), uintptr(len(out)), uintptr(flags), 0, 0)
		switch errno {
		case 0:
			n, out = int(sent), out[sent:]
		case unix.EINTR, unix.EAGAIN:
		default:
			out, err = nil, fmt.Errorf("send: %w", errno)
		}
	}
	switch {
	case len(out) == 0:
		t.dropOutput()
	case t.held == nil:
		t.held = getBuffer(len(out) + maxControlOutput)
		t.buffers.out = t.held.b[:copy(t.held.b, out)]
	default:
		t.buffers.out = out
	}
	return n, err
}

// heldBytes returns the memory of the ciphertext that waits for room in the socket. t may be nil.
func (t *tlsSession) heldBytes() int {
	if t == nil || t.held == nil {
		return 0
	}
	return len(t.held.b)
}

func (t *tlsSession) dropOutput() {
	t.held.Release()
	t.held, t.buffers.out = nil, nil
}

// end sends close_notify if the socket has room for it, and frees the session's output. It may be called twice. OpenSSL
// reports a connection that ends without the alert as an error.
func (t *tlsSession) end(fd int) {
	if t.sealed == 0 {
		_ = t.conn.CloseWrite() // fails if an alert has already been queued, which is then sent instead
		if len(t.buffers.out) > 0 {
			_, _ = t.transmit(fd, false)
		}
	}
	t.dropOutput()
}
