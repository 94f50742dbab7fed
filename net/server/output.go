package server

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file sends responses. A response is a list of parts, each of which is bytes in memory (Fd is 0) or a range of a
// file. In a Request, partIndex is the part being sent, and sentBytes is how much of that part has been sent.
//
// Memory parts and small file ranges, even of several responses, are gathered into one sendmsg. A large file range goes out
// by sendfile. The loop must not wait for the disk, so a range that is not in the page cache is first loaded by a reader
// goroutine (readCold), which then schedules another flush. Likewise, if the socket is full, the connection is "armed":
// writableWatcher.arm schedules a flush for when the socket has room.

const (
	// turnBytes is how much one connection may send before the loop serves others.
	turnBytes = 1 << 20
	// passBytes is how much a loop may send, to all of its connections together, before it polls its sockets again.
	passBytes = 4 << 20
	// maxIovecs is the maximum number of iovecs in one sendmsg.
	maxIovecs = 128
	// smallRangeBytes is the size up to which a file range is copied into the sendmsg
	// that carries its header, rather than sent by a sendfile of its own.
	smallRangeBytes = 8 << 10
	// scratchSize is how many bytes of small ranges one sendmsg carries, and the largest piece that a TLS connection encrypts.
	scratchSize = 64 << 10
)

// gather collects the memory pieces, from one or more responses, for one sendmsg. Each loop has one, which is empty
// between flushes.
type gather struct {
	iov             [maxIovecs]unix.Iovec
	iovCount        int    // the number of entries of iov in use
	bytes           int    // their total length
	sendfileFollows bool   // a sendfile comes right after this sendmsg
	scratch         []byte // holds the copies of file ranges
	scratchUsed     int    // bytes of scratch in use
	msg             unix.Msghdr
}

func (g *gather) reset() {
	clear(g.iov[:g.iovCount])
	g.iovCount, g.bytes = 0, 0
	g.sendfileFollows = false
	g.scratchUsed = 0
}

// scratchSpace returns the next n unused bytes of scratch.
func (g *gather) scratchSpace(n int) []byte {
	if g.scratch == nil {
		g.scratch = make([]byte, scratchSize)
	}
	return g.scratch[g.scratchUsed : g.scratchUsed+n]
}

func (g *gather) add(b []byte) {
	g.iov[g.iovCount].Base = unsafe.SliceData(b)
	g.iov[g.iovCount].SetLen(len(b))
	g.iovCount++
	g.bytes += len(b)
}

// flush sends the answered requests at the head of c's queue. It stops when all are sent, the socket is full, a file
// range must be loaded first, or turnBytes have been sent; in the last three cases another flush is scheduled. An error
// means that c should be closed.
func (l *loop) flush(c *Conn) error {
	left := turnBytes
	for !c.armed { // while c is armed, its socket is full and nothing can be sent
		l.popSent(c)
		r := c.head
		if r == nil || !r.ready {
			c.stall = stall{} // nothing is waiting to be sent, so reset the detection of a client that reads too slowly
			break
		}
		if c.detached {
			// Request.Detach has given the socket away, so only the server's descriptor is left to close.
			return errDetached
		}
		if r.failed {
			if c.refused && r.next == nil {
				// r is the placeholder that loop.handleInputError has queued for a refused frame.
				c.pop()
				return l.halfClose(c) // closing now would reset a client that is still sending the refused frame
			}
			// The handler has called Fail or ReplyAndClose.
			l.n.failed.Add(1)
			return errors.New(r.reason)
		}
		if left <= 0 {
			l.requeue(c) // the turn is over; continue after the other connections
			break
		}
		n, wait, err := l.sendSome(c, left)
		if err != nil {
			return err
		}
		left -= n
		if wait {
			break // c is flushed again when its socket has room or the range is loaded
		}
	}
	return l.afterFlush(c)
}

// afterFlush updates the memory that is charged for c, and decides whether c closes, resumes reading, or is half-closed for the shutdown.
// An error means that c should be closed.
func (l *loop) afterFlush(c *Conn) error {
	if c.tls != nil && c.tls.clientClosed && c.in.heldBuffer == nil {
		// The client has sent close_notify, and no input that was read earlier is waiting to be processed.
		return errEOF
	}
	if c.login != nil {
		l.chargeLogin(c)
	}
	c.chargeBacklog()
	if l.overOutputShare(c) {
		return l.shed(c, errOutputShed)
	}
	if c.paused && l.resumable(c) {
		l.requeue(c)
	}
	if l.draining && c.head == nil {
		return l.halfClose(c)
	}
	return nil
}

// sendSome sends at most left bytes of the responses of c, by one sendmsg or sendfile. wait reports that nothing more can
// be sent now, because the socket is full or a file range is being loaded.
func (l *loop) sendSome(c *Conn, left int) (n int, wait bool, err error) {
	l.restrictDuringShortage(c) // limits the socket's unsent data while the kernel's socket memory is short
	if c.tls != nil {
		return l.sendEncrypted(c, left)
	}
	r := c.head
	p := &r.parts[r.partIndex]
	if isLargeRange := p.Fd != 0 && p.Len-r.sentBytes > smallRangeBytes; isLargeRange {
		return l.sendFile(c, p, left)
	}
	g := &l.gather
	defer g.reset()
	if err := l.collect(c, left); err != nil {
		return 0, false, err
	}
	if g.iovCount == 0 {
		return 0, true, nil // the first piece is a small range that is being loaded
	}
	return l.sendGathered(c)
}

// collect fills the gather with about left bytes from the head of c's queue: memory, and small file ranges that are in the
// page cache. It stops before a large file range, which is left to sendfile. TLS cannot use sendfile, so for a TLS
// connection it copies one piece of the large range and stops after that. The queue does not advance until the bytes are
// sent.
func (l *loop) collect(c *Conn, left int) error {
	g := &l.gather
	for r := c.head; r != nil && r.ready && !r.failed; r = r.next {
		sent := r.sentBytes
		for i := r.partIndex; i < len(r.parts); i++ {
			p := &r.parts[i]
			if g.iovCount == maxIovecs || g.bytes >= left {
				return nil
			}
			switch {
			case p.Fd == 0: // memory
				b := p.Bytes[sent:]
				b = b[:min(len(b), left-g.bytes)]
				if len(b) > 0 {
					g.add(b)
				}
			case p.Len-sent > smallRangeBytes && c.tls != nil:
				return l.collectPiece(c, p, sent, left-g.bytes)
			case p.Len-sent > smallRangeBytes:
				// The sendfile can follow at once only if the range is in the page cache.
				g.sendfileFollows = l.resident(c, p, sent)
				return nil
			case p.Len > sent: // a small file range
				ok, err := l.collectRange(c, r, i, sent)
				if !ok || err != nil {
					return err
				}
			}
			sent = 0 // only the first part can be partly sent
		}
		if r.closeAfterSend {
			break // the connection closes after this response
		}
	}
	return nil
}

// collectRange copies the unsent rest of part i of r, a small file range, from the page cache into the gather. ok is false
// if the gather must end before this range, because the range does not fit or is not cached.
func (l *loop) collectRange(c *Conn, r *Request, i, sent int) (ok bool, err error) {
	g := &l.gather
	p := &r.parts[i]
	n := p.Len - sent
	if c.warm.reading && c.warm.part == p {
		return false, nil // sending the part would release its file, which a reader goroutine is still using
	}
	if n > scratchSize-g.scratchUsed {
		return false, nil
	}
	into := g.scratchSpace(n)
	// An ordinary, blocking read is allowed in two cases:
	//   - The range was recently loaded or found in the page cache, which c.warm records. The read is unlikely to block.
	//   - The part has no File with which a reader goroutine could load it, so there is no alternative.
	mayBlock := c.warm.covers(p, sent, n) || p.file() == nil
	got, err := l.readSmallRange(p.Fd, into, p.Off+int64(sent), mayBlock)
	notCached := err == unix.EAGAIN
	partlyCached := err == nil && got > 0 && got < n && !mayBlock
	switch {
	case notCached || partlyCached:
		// Load the range only if it is the next thing to send. Otherwise the gather is sent first, and the next call of
		// collect reaches this range again.
		if g.iovCount == 0 {
			l.readCold(c, r, i, sent, n)
		}
		return false, nil
	case err != nil:
		p.reportDiskError(err)
		return false, fmt.Errorf("read response data at file position %d: %w", p.Off+int64(sent), err)
	case got < n:
		return false, errShortFile(p, sent+got)
	}
	g.scratchUsed += n
	g.add(into)
	return true, nil
}

// readSmallRange reads into b from position off of a file. Unless mayBlock is set, it does not wait for the disk: it returns
// EAGAIN, or fewer bytes, if data is not in the page cache.
func (l *loop) readSmallRange(fd int, b []byte, off int64, mayBlock bool) (int, error) {
	// Where the system call cachestat is available, it shows missing pages without an attempt to read them.
	asksCachestat := !mayBlock && !l.prober.noCachestat
	if asksCachestat && !l.prober.cachedOrLoading(fd, off, len(b)) {
		return 0, unix.EAGAIN
	}
	return l.prober.readAt(fd, b, off, mayBlock)
}

// sendGathered sends the gather and advances c's queue by the bytes that the socket accepted.
func (l *loop) sendGathered(c *Conn) (n int, wait bool, err error) {
	g := &l.gather
	flags := unix.MSG_DONTWAIT | unix.MSG_NOSIGNAL
	if g.sendfileFollows {
		flags |= unix.MSG_MORE // let the header and the records share a TCP segment
	}
	for {
		n, err = g.sendmsg(c.fd, flags)
		if err != unix.EINTR {
			break
		}
	}
	switch {
	case err == unix.EAGAIN:
		return 0, true, l.s.writable.arm(c)
	case err != nil:
		return 0, false, fmt.Errorf("sendmsg: %w", err)
	}
	sentAll := n == g.bytes
	l.advanceOutput(c, n)
	// A short write means that the socket is full.
	if !sentAll {
		return n, true, l.s.writable.arm(c)
	}
	return n, false, nil
}

// sendmsg makes the system call directly, because unix.SendmsgBuffers allocates its iovecs.
func (g *gather) sendmsg(fd, flags int) (int, error) {
	g.msg.Iov = &g.iov[0]
	g.msg.SetIovlen(g.iovCount)
	n, _, errno := unix.Syscall(unix.SYS_SENDMSG, uintptr(fd), uintptr(unsafe.Pointer(&g.msg)), uintptr(flags))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// advanceOutput advances c's queue by n sent bytes and releases the completed parts.
func (l *loop) advanceOutput(c *Conn, n int) {
	l.n.bytesOut.Add(int64(n))
	c.activity.window(l.now).bytesOut += int64(n)
	l.passSentBytes += n
	l.noteSent(c, n)       // for the limit on socket memory
	c.stall.sentBytes += n // for the detection of a client that reads too slowly
	if n > 0 {
		c.stall.lastSentAt = l.now
		c.lastActive = l.now
	}
	for n > 0 {
		l.popSent(c) // skip empty parts and responses
		r := c.head
		p := &r.parts[r.partIndex]
		step := min(n, p.size()-r.sentBytes)
		r.sentBytes += step
		n -= step
		if r.sentBytes == p.size() {
			if c.warm.part == p {
				c.warm = warmRange{} // p's address will be reused by another response
			}
			p.release()
			r.partIndex++
			r.sentBytes = 0
		}
	}
}

// popSent skips empty parts and takes requests with nothing left to send off the queue.
func (l *loop) popSent(c *Conn) {
	for r := c.head; r != nil && r.ready && !r.failed; r = c.head {
		for r.partIndex < len(r.parts) && r.parts[r.partIndex].size() == 0 {
			r.parts[r.partIndex].release()
			r.partIndex++
		}
		if r.partIndex < len(r.parts) {
			return
		}
		if r.closeAfterSend {
			// The response of ReplyAndClose has been sent. The request stays at the head, so that flush closes c.
			r.failed = true
			return
		}
		if c.cold != nil {
			c.cold.nextPrefetchPart = 0 // no file range of the next response has been loaded ahead yet
		}
		c.pop()
	}
}
