package server

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A TLS connection sends its responses one piece at a time, in three steps:
//
//  1. collect (output.go) lists the next plaintext in the loop's gather. A gather is a vector of byte ranges, with scratch
//     memory for file data.
//  2. seal encrypts the gather into the loop's tlsScratch.
//  3. transmit writes the ciphertext to the socket. The connection holds what does not fit.
//
// The plaintext stays in the connection's queue. It counts as sent only when the socket has accepted all of the piece's
// ciphertext.

// sendEncrypted is sendSome for a TLS connection. It encrypts and sends the next piece of the responses, which has at most
// about maxBytes. If the socket has yet to accept the previous piece, it sends the rest of that piece instead.
//
// n is the number of plaintext bytes that now count as sent. wait reports that nothing more can be sent until the socket has
// room or file data has been loaded.
func (l *loop) sendEncrypted(c *Conn, maxBytes int) (n int, wait bool, err error) {
	t := c.tls
	// t.sealedBytes is the plaintext size of the piece that is being sent, or 0 if there is none.
	if t.sealedBytes == 0 {
		g := &l.gather
		defer g.reset()
		if err := l.collect(c, min(maxBytes, c.sealBytes())); err != nil {
			return 0, true, err
		}
		if g.iovCount == 0 { // the gather is empty
			return 0, true, nil // the next bytes are being loaded from the disk, and sending resumes when they are there
		}
		if err := t.seal(g, l.tlsScratch()); err != nil {
			t.buffers.out = nil // it points into the scratch memory, which the next connection overwrites
			return 0, false, fmt.Errorf("encrypt: %w", err)
		}
		// Count only the overhead of TLS here. advanceOutput counts the plaintext.
		l.n.bytesOut.Add(int64(len(t.buffers.out) - t.sealedBytes))
	}
	heldBefore := t.heldBytes()
	more := c.head.unsentExceeds(t.sealedBytes) // the response continues after this piece
	sent, err := t.transmit(c.fd, more)
	if err != nil {
		return 0, false, err
	}
	if len(t.buffers.out) > 0 {
		// The socket is full. The rest of the piece is sent when it becomes writable.
		if sent > 0 {
			c.stall.lastSentAt = l.now // progress postpones the timeout for slow readers
		}
		l.noteSent(c, t.heldBytes()-heldBefore) // newly held ciphertext counts as memory of the socket
		return 0, true, l.s.writable.arm(c)
	}
	n, t.sealedBytes = t.sealedBytes, 0
	l.advanceOutput(c, n)
	return n, false, nil
}

// sealBytes returns the size of the next piece of c's responses. It is smaller while socket memory is short.
func (c *Conn) sealBytes() int {
	if c.socket.restricted {
		return restrictedSealBytes
	}
	return maxSealBytes
}

// collectPiece copies the next bytes of the large file range p from the page cache into the gather, because TLS cannot use
// sendfile. sent is the number of bytes of p that have been sent already. It copies at most maxBytes.
//
// If the bytes are not cached, collectPiece copies nothing. If the gather is also empty, so that there is nothing else to
// send, collectPiece starts to load the bytes.
func (l *loop) collectPiece(c *Conn, p *Part, sent, maxBytes int) error {
	g := &l.gather
	n := l.cachedBytes(c, p, sent, min(maxBytes, scratchSize-g.scratchUsed))
	if n == 0 {
		if g.iovCount == 0 {
			l.loadBlock(c)
		}
		return nil
	}
	into := g.scratchSpace(n)
	off := p.Off + int64(sent)
	const knownCached = true
	got, err := l.prober.readAt(p.Fd, into, off, knownCached)
	switch {
	case err != nil:
		p.reportDiskError(err)
		return fmt.Errorf("read response data at file position %d: %w", off, err)
	case got == 0:
		return errShortFile(p, sent)
	}
	g.scratchUsed += got
	g.add(into[:got])
	return nil
}

// unsentExceeds reports whether more than n bytes of the response remain to be sent.
func (r *Request) unsentExceeds(n int) bool {
	// Count from the start of the current part, r.partIndex, so add the bytes of that part that have been sent.
	n += r.sentBytes
	for i := r.partIndex; i < len(r.parts) && n >= 0; i++ {
		n -= r.parts[i].size()
	}
	return n < 0
}

// seal encrypts the gather into the loop's scratch memory. Afterwards t.buffers.out is the ciphertext, and t.sealedBytes is the
// size of the plaintext.
//
// Each TLS record is copied twice. crypto/tls copies it into a buffer of its own, to append the content type, and encrypts it
// there. memoryConn.Write copies it again, because that buffer is valid only during the call. Write could send the record
// instead, but a system call and a packet for each record cost more than a copy within the CPU cache.
func (t *tlsSession) seal(g *gather, scratch *tlsScratch) error {
	m := &t.buffers
	m.out = append(scratch.cipherOut[:0], m.out...) // what crypto/tls has already written, such as a key update, comes first
	m.sealing = true
	m.controlBytes = 0 // the alerts and key updates leave with this piece, so the count of their bytes starts anew
	defer func() { m.sealing = false }()
	t.sealedBytes = g.bytes
	scratch.plainOut.Reset(t.conn)
	for _, iov := range g.iov[:g.iovCount] {
		if _, err := scratch.plainOut.Write(unsafe.Slice(iov.Base, iov.Len)); err != nil {
			return err
		}
	}
	return scratch.plainOut.Flush()
}

// transmit writes the unsent ciphertext, and returns how much the socket has accepted. A full socket is not an error. If
// more is true, another piece follows, and the kernel may wait for it before it sends a partial segment.
func (t *tlsSession) transmit(fd int, more bool) (n int, err error) {
	flags := unix.MSG_DONTWAIT | unix.MSG_NOSIGNAL
	if more {
		flags |= unix.MSG_MORE
	}
	out := t.buffers.out
	// Make one call of sendto, and repeat it only if it is interrupted.
	var sent uintptr
	errno := unix.EINTR
	for errno == unix.EINTR {
		sent, _, errno = unix.Syscall6(unix.SYS_SENDTO,
			uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(out))), uintptr(len(out)), uintptr(flags), 0, 0)
	}
	switch errno {
	case 0:
		n, out = int(sent), out[sent:]
	case unix.EAGAIN: // the socket is full, so all of out remains
	default:
		out, err = nil, fmt.Errorf("send: %w", errno)
	}
	// Keep the rest for the next call.
	switch {
	case len(out) == 0: // all was sent, or the connection has failed
		t.dropOutput()
	case t.heldOutput == nil:
		// The rest must leave the scratch memory, which the next connection overwrites. The extra room is for the alerts and
		// key updates that crypto/tls may append meanwhile.
		t.heldOutput = getBuffer(len(out) + maxControlBytes)
		t.buffers.out = t.heldOutput.b[:copy(t.heldOutput.b, out)]
	default: // the rest is in t.heldOutput already
		t.buffers.out = out
	}
	return n, err
}

// heldBytes returns the memory of the ciphertext that waits for room in the socket. t may be nil.
func (t *tlsSession) heldBytes() int {
	if t == nil || t.heldOutput == nil {
		return 0
	}
	return len(t.heldOutput.b)
}

// dropOutput discards the unsent ciphertext, and frees its buffer.
func (t *tlsSession) dropOutput() {
	t.heldOutput.Release()
	t.heldOutput, t.buffers.out = nil, nil
}

// end tries to send the alert close_notify, and frees the session's output. OpenSSL reports a connection that ends without
// the alert as an error. No alert is sent if the socket is full, or in the middle of a piece. end may be called twice.
func (t *tlsSession) end(fd int) {
	if t.sealedBytes == 0 { // no piece is under way
		_ = t.conn.CloseWrite() // queues the alert; if it fails, an earlier alert is in the buffer and is sent instead
		if len(t.buffers.out) > 0 {
			const more = false
			_, _ = t.transmit(fd, more) // the connection is ending, so an error changes nothing
		}
	}
	t.dropOutput()
}
