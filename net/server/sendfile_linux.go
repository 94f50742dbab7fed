package server

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// This file sends large file ranges with sendfile. sendfile blocks if the data is not in the page cache, which would stall
// every connection of the loop. So the loop first checks that the next piece of the range is cached. If it is not, a reader
// goroutine loads it (coldread.go). Checks and loads stop at the end of a block, an aligned 2 MiB of the file.
//
// A file range is one Part of a response. A parameter named sent is the number of bytes of the part that have already been sent.

// warmRange is the prefix of the current file range that is known to be in the page cache, because a check found it there
// or a reader goroutine loaded it.
//
// The prefix is sent without another check. Under heavy page cache pressure, loaded data may be evicted before it is sent,
// and a connection that checked again could load the same data forever. The price is that the loop blocks on the disk once
// if the data has been evicted.
type warmRange struct {
	part    *Part
	end     int  // position in the part up to which data is cached
	reading bool // a reader goroutine is loading more
	readEnd int  // the value of end once the reader has finished
}

// covers reports whether the next n bytes of p are known to be in the page cache.
func (w *warmRange) covers(p *Part, sent, n int) bool { return w.part == p && sent+n <= w.end }

// sendFile sends at most maxBytes of a file range, which must be the current part of the connection's oldest unsent response.
// mustWait is true if the bytes must be loaded first or the socket is full. In both cases the connection is flushed again
// when it can continue.
func (l *loop) sendFile(c *Conn, p *Part, maxBytes int) (n int, mustWait bool, err error) {
	r := c.head
	want := l.cachedBytes(c, p, r.sentBytes, maxBytes)
	if want == 0 {
		l.loadBlock(c) // readDone resumes sending
		return 0, true, nil
	}
	off := p.Off + int64(r.sentBytes)
	for {
		n, err = unix.Sendfile(c.fd, p.Fd, &off, want)
		if err != unix.EINTR {
			break
		}
	}
	switch {
	case err == unix.EAGAIN: // the socket is full; arm asks for a flush when it is writable again
		return 0, true, l.s.writable.arm(c)
	case err != nil:
		p.reportDiskError(err)
		return 0, false, fmt.Errorf("sendfile at %d: %w", off, err)
	case n == 0:
		return 0, false, errShortFile(p, r.sentBytes)
	}
	l.n.fileBytes.Add(int64(n))
	l.advanceOutput(c, n)
	return n, false, nil
}

// cachedBytes returns how many of the next bytes of p, up to limit, can be read without waiting for the disk. If there are
// any, it also starts to prefetch the blocks after them.
func (l *loop) cachedBytes(c *Conn, p *Part, sent, limit int) int {
	if !l.resident(c, p, sent) {
		return 0
	}
	l.readAhead(c, p, sent)
	n := min(p.Len-sent, limit)
	if c.warm.part == p && c.warm.end > sent { // stop where the bytes that are known to be cached end
		n = min(n, c.warm.end-sent)
	}
	return n
}

// loadBlock starts to load the file range that the connection is sending, up to the end of the current block.
func (l *loop) loadBlock(c *Conn) {
	r := c.head
	p := &r.parts[r.partIndex]
	off := p.Off + int64(r.sentBytes)
	l.readCold(c, r, r.partIndex, r.sentBytes, min(p.Len-r.sentBytes, int(blockAfter(off)-off)))
}

// errShortFile returns the error for a file that ends within a response's range. The response's size has already been sent,
// so the connection must be closed. errShortFile also reports a disk error to the file (File.Unreadable), because the
// client's next fetch would otherwise fail in the same way.
func errShortFile(p *Part, sent int) error {
	p.reportDiskError(errDisk)
	return fmt.Errorf("file ends at %d, within a response range of %d bytes at %d", p.Off+int64(sent), p.Len, p.Off)
}

// resident reports whether the next piece of p is in the page cache, and records such a piece in c.warm. A part whose Ref
// is not a File cannot be loaded by a reader goroutine, and always counts as resident.
func (l *loop) resident(c *Conn, p *Part, sent int) bool {
	if p.file() == nil {
		return true
	}
	if c.warm.part == p {
		if sent < c.warm.end {
			return true
		}
		if c.warm.reading {
			return false // a reader goroutine is loading this piece
		}
	}
	off := p.Off + int64(sent)
	n := min(p.Len-sent, turnBytes, int(blockAfter(off)-off)) // after turnBytes, the loop serves other connections
	if !l.prober.resident(p.Fd, off, n) {
		return false
	}
	// While a reader goroutine is loading another part, c.warm describes that load and must not be overwritten.
	if !c.warm.reading {
		c.warm = warmRange{part: p, end: sent + n}
	}
	return true
}
