package server

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// warmRange is the prefix of the current file range that is known to be in the page cache, from a probe or a reader
// goroutine. It is sent without probing again. If it was evicted meanwhile the loop blocks on the disk once, but the
// connection makes progress under any page cache pressure.
type warmRange struct {
	part    *Part
	end     int  // position in the part up to which data is cached
	reading bool // a reader goroutine is loading more
	next    int  // the value of end once the reader has finished
}

func (w *warmRange) covers(p *Part, sent, n int) bool { return w.part == p && sent+n <= w.end }

// sendFile sends the next piece of a file range, at most left bytes.
func (l *loop) sendFile(c *Conn, p *Part, left int) (n int, wait bool, err error) {
	r := c.head
	want := l.cachedBytes(c, p, r.sent, left)
	if want == 0 {
		l.loadBlock(c)
		return 0, true, nil
	}
	off := p.Off + int64(r.sent)
	for {
		n, err = unix.Sendfile(c.fd, p.Fd, &off, want)
		if err != unix.EINTR {
			break
		}
	}
	switch {
	case err == unix.EAGAIN:
		return 0, true, l.s.writable.arm(c)
	case err != nil:
		p.reportDiskError(err)
		return 0, false, fmt.Errorf("sendfile at %d: %w", off, err)
	case n == 0:
		return 0, false, errShortFile(p, r.sent)
	}
	l.n.fileBytes.Add(int64(n))
	l.advanceOutput(c, n)
	return n, false, nil
}

// cachedBytes returns how many bytes at position sent of p, up to limit, can be read without waiting for the disk, and
// reads ahead of them.
func (l *loop) cachedBytes(c *Conn, p *Part, sent, limit int) int {
	if !l.resident(c, p, sent) {
		return 0
	}
	l.readAhead(c, p, sent)
	n := min(p.Len-sent, limit)
	if c.warm.part == p && c.warm.end > sent {
		n = min(n, c.warm.end-sent)
	}
	return n
}

// loadBlock starts to load the file range at the head of c's queue, up to the end of its current block.
func (l *loop) loadBlock(c *Conn) {
	r := c.head
	p := &r.parts[r.part]
	off := p.Off + int64(r.sent)
	l.readCold(c, r, r.part, r.sent, min(p.Len-r.sent, int(blockAfter(off)-off)))
}

// errShortFile reports a file that ends within a response's range. The response's size has already been sent, so the
// connection must be closed. It calls File.Unreadable, because the client's next fetch would otherwise fail in the
// same way.
func errShortFile(p *Part, sent int) error {
	p.reportDiskError(errDisk)
	return fmt.Errorf("file ends at %d, within a response range of %d bytes at %d", p.Off+int64(sent), p.Len, p.Off)
}

// resident reports whether the next piece of p is in the page cache. A part without a File always counts as resident.
func (l *loop) resident(c *Conn, p *Part, sent int) bool {
	if p.file() == nil {
		return true
	}
	if c.warm.part == p {
		if sent < c.warm.end {
			return true
		}
		if c.warm.reading {
			return false
		}
	}
	off := p.Off + int64(sent)
	n := min(p.Len-sent, turnBytes, int(blockAfter(off)-off))
	if !l.prober.resident(p.Fd, off, n) {
		return false
	}
	if !c.warm.reading {
		c.warm = warmRange{part: p, end: sent + n}
	}
	return true
}
