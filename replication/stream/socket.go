package stream

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/net/peer"
	"millrace/segment"
)

// maxIovecs is the kernel's limit for one writev.
const maxIovecs = 1024

var errShortFile = errors.New("a segment file was truncated while it was being sent")

// socket is one connection of a stream. One goroutine may read while another writes.
//
// It makes its own system calls, for two reasons. It must know when a call waits, because failure detection and the
// choice of compression depend on those waits. And package net cannot use sendfile with a file descriptor that other
// readers share.
type socket struct {
	conn     *peer.Conn
	raw      syscall.RawConn
	counters *counters
	input    input // buffers and decodes what Read returns
	reader   socketReader
	writer   socketWriter
	tls      *tlsLayer // nil on a plaintext connection
}

// newSocket takes over c, and closes it on error.
func newSocket(c *peer.Conn, stats *counters) (*socket, error) {
	_ = c.TCP.SetLinger(0) // close discards unsent data, so that the peer learns of the end at once
	raw, err := c.TCP.SyscallConn()
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	s := &socket{conn: c, raw: raw, counters: stats}
	s.input.init(s)
	s.reader.input = &s.input
	s.reader.attempt = s.reader.try
	s.writer.attempt = s.writer.try
	if c.Encrypted() {
		s.tls = newTLSLayer(s)
	}
	stats.connections.Add(1)
	return s, nil
}

// interrupt makes all current and future reads and writes fail, by setting a deadline in the past.
func (s *socket) interrupt() { _ = s.conn.TCP.SetDeadline(time.Unix(1, 0)) }

// close must be called exactly once.
func (s *socket) close() {
	_ = s.conn.Close()
	s.counters.connections.Add(-1)
}

// Read implements io.Reader for s.input. On an encrypted connection it reads from crypto/tls, which gets its ciphertext
// from receive by way of the tlsLayer.
func (s *socket) Read(p []byte) (int, error) {
	if s.tls != nil {
		return s.conn.Read(p)
	}
	return s.receive(p)
}

// receive reads from the TCP connection.
func (s *socket) receive(p []byte) (int, error) {
	r := &s.reader
	r.dst = p
	// RawConn.Read calls r.try, and waits for the socket and calls it again for as long as it reports false.
	err := s.raw.Read(r.attempt)
	r.dst = nil
	switch {
	case err != nil:
		return 0, err
	case r.err != nil:
		return 0, fmt.Errorf("read: %w", r.err)
	case r.n == 0:
		return 0, io.EOF
	}
	s.counters.wireReceived.Add(int64(r.n))
	return r.n, nil
}

// flush writes and resets out. It releases the batches even if it fails.
func (s *socket) flush(out *output) (err error) {
	defer out.reset()
	s.counters.writes.Add(1)
	if s.tls != nil {
		err = s.tls.encryptAndSend(out.collectRanges())
	} else {
		err = s.send(out.collectRanges())
	}
	if err == nil {
		s.counters.payloadSent.Add(int64(out.payloadBytes))
	}
	return err
}

// send writes all of ranges to the TCP connection, and waits while the socket is full. It modifies ranges.
func (s *socket) send(ranges []segment.Range) error {
	w := &s.writer
	w.rest = ranges
	w.writtenBytes = 0
	w.err = nil
	w.networkWait = 0
	began := time.Now()
	err := s.raw.Write(w.attempt)
	w.localDelayNanos.Add(int64(time.Since(began) - w.networkWait)) // the part of this write that the network did not cause
	w.hasWritten.Store(true)
	s.counters.wireSent.Add(int64(w.writtenBytes))
	if err == nil && w.err != nil {
		err = fmt.Errorf("write: %w", w.err)
	}
	return err
}

// socketReader is the state of a socket's reads. The supervisor that the comments mention is the goroutine that ends a stream
// when its connections are silent or stuck.
type socketReader struct {
	attempt    func(fd uintptr) bool // try, bound once so that a read does not allocate
	input      *input                // tells whether a wait begins in the middle of a record
	wait       waitMarker            // shows the supervisor how long the peer has been silent
	starvation starvationMeter       // measures the waits that are due to a slow network

	// The argument and the results of try.
	dst []byte
	n   int
	err error
}

// try reads once, and reports false if the socket is empty.
func (r *socketReader) try(fd uintptr) bool {
	r.n, r.err = unix.Read(int(fd), r.dst)
	for r.err == unix.EINTR {
		r.n, r.err = unix.Read(int(fd), r.dst)
	}
	if r.err == unix.EAGAIN {
		if r.wait.begin() { // false if an earlier attempt of this read has already begun the wait
			r.starvation.beginWait(time.Now(), r.input.midRecord)
		}
		return false
	}
	if r.wait.end() { // true if this read had to wait
		r.starvation.endWait(time.Now())
	}
	r.starvation.received(r.n)
	return true
}

// socketWriter is the state of a socket's writes.
type socketWriter struct {
	attempt    func(fd uintptr) bool // try, bound once so that a write does not allocate
	wait       waitMarker            // shows the supervisor how long the socket has been full
	hasWritten atomic.Bool           // set by each write; the supervisor clears it, and asks for a keep-alive if it was unset

	// localDelayNanos sums the time spent in writes, except the time in which the network was the limit (networkWait). It
	// serves the choice of compression. The follower reports how long it has waited for data, and the leader compresses if
	// the network has caused those waits. A slow writer makes the follower wait too, so the leader first subtracts this sum.
	localDelayNanos atomic.Int64

	// The state of the write in progress.
	rest         []segment.Range // not written yet
	iovecs       []unix.Iovec
	writtenBytes int
	err          error
	waitBegan    time.Time     // when the socket was last found full
	networkWait  time.Duration // how long this write has waited while the socket had unsent data
}

// try writes as much as possible, and reports false if the socket is full.
func (w *socketWriter) try(fd uintptr) bool {
	// If this call follows a wait, find out whether the network caused the wait. It did if the kernel still has unsent bytes
	// (SIOCOUTQNSD), because the socket then had data to send throughout.
	if hasWaited := w.wait.end(); hasWaited {
		if unsent, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD); err == nil && unsent > 0 {
			w.networkWait += time.Since(w.waitBegan)
		}
	}
	for len(w.rest) > 0 {
		switch n, err := w.writeSome(fd); err {
		case nil:
			w.advance(n)
		case unix.EINTR: // retry
		case unix.EAGAIN:
			w.wait.begin()
			w.waitBegan = time.Now()
			return false
		default:
			w.err = err
			return true
		}
	}
	return true
}

// writeSome makes one system call for the first file range, or for all memory ranges before the next file range.
func (w *socketWriter) writeSome(fd uintptr) (int, error) {
	if first := &w.rest[0]; first.Mem == nil {
		off := first.Off // a copy, because Sendfile changes it, and advance will update the range
		n, err := unix.Sendfile(int(fd), first.Fd, &off, first.Len)
		if n == 0 && err == nil {
			err = errShortFile
		}
		return n, err
	}
	w.iovecs = w.iovecs[:0]
	for i := 0; i < min(len(w.rest), maxIovecs) && w.rest[i].Mem != nil; i++ {
		v := unix.Iovec{Base: unsafe.SliceData(w.rest[i].Mem)}
		v.SetLen(w.rest[i].Len)
		w.iovecs = append(w.iovecs, v)
	}
	// unix.Writev would allocate its iovecs.
	n, _, errno := unix.Syscall(unix.SYS_WRITEV, fd, uintptr(unsafe.Pointer(&w.iovecs[0])), uintptr(len(w.iovecs)))
	clear(w.iovecs) // keeps no pointers to the buffers
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// advance removes n written bytes from w.rest.
func (w *socketWriter) advance(n int) {
	w.writtenBytes += n
	for len(w.rest) > 0 && n >= w.rest[0].Len {
		n -= w.rest[0].Len
		w.rest = w.rest[1:]
	}
	if n > 0 {
		r := &w.rest[0]
		r.Off += int64(n)
		r.Len -= n
		if r.Mem != nil {
			r.Mem = r.Mem[n:]
		}
	}
}
