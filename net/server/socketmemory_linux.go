package server

import (
	"cmp"
	"errors"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The kernel keeps up to several megabytes in the queues of each socket, and cgroup v2 charges them to the process. A few
// hundred clients that do not read could therefore have the process killed, although its own memory is within bounds.
//
// Options.MaxSocketBytes limits that memory; 0 means no limit. A loop measures its sockets whenever it has sent a fraction
// of the limit. The sweep, a loop's periodic visit to each connection (deadline.go), also measures the sockets that are
// paused or were not empty. Each measurement is charged to the server's total and to the account of the connection's user.
//
// Above half of the limit, socket memory is "short". The kernel is then told to accept little unsent data, so responses wait
// in the server's own queues, where log data takes no memory. Above the limit, the users who hold the most lose connections.

const (
	// restrictedUnsentBytes is TCP_NOTSENT_LOWAT while socket memory is short. The kernel may exceed it by one packet.
	restrictedUnsentBytes = 16 << 10
	// maxOrphanBytes is how much unsent data a closed connection may leave to the kernel, which keeps it for minutes.
	maxOrphanBytes = 4 << 10
)

var errSocketMemory = errors.New("memory for socket buffers is exhausted")

// socketMemory is what is known about the queues of one socket. Loop only.
type socketMemory struct {
	bytes      int64    // the memory of the queues at the last measurement
	account    *account // to which bytes is charged
	sent       int      // bytes written since the last measurement
	restricted bool     // TCP_NOTSENT_LOWAT is set
}

// socketWatch is the state with which one loop enforces Options.MaxSocketBytes. Loop only.
type socketWatch struct {
	sent  int64 // bytes sent since the loop last measured all of its sockets
	due   bool  // the loop's next pass (iteration) measures them
	short bool  // socket memory is short, so each socket gets TCP_NOTSENT_LOWAT before its next write
}

// noteSent records that n bytes have been written to the socket of c, and schedules a measurement when one is due.
func (l *loop) noteSent(c *Conn, n int) {
	limit := l.s.o.MaxSocketBytes
	w := &l.sockets
	if limit == 0 {
		return
	}
	c.socket.sent += n
	w.sent += int64(n)
	// Together, the loops send about a quarter of the limit between two measurements.
	if !w.due && w.sent > limit/4/int64(len(l.s.loops)) {
		w.due = true
		l.notify() // schedules a pass, which calls limitSockets
	}
}

// restrictIfShort sets TCP_NOTSENT_LOWAT on the socket of c while socket memory is short, and resets it afterwards. It is
// called before each write.
func (l *loop) restrictIfShort(c *Conn) {
	if c.socket.restricted == l.sockets.short {
		return
	}
	c.socket.restricted = l.sockets.short
	unsent := 0 // the system's default
	if c.socket.restricted {
		unsent = restrictedUnsentBytes
	}
	_ = unix.SetsockoptInt(c.fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsent) // the limit still holds without it
}

// measureSocket updates the charge for the socket of c, which includes the ciphertext that the socket has yet to accept.
func (l *loop) measureSocket(c *Conn) {
	info := socketMemoryInfo(c.fd)
	l.chargeSocket(c, int64(info[unix.SK_MEMINFO_RMEM_ALLOC])+int64(info[unix.SK_MEMINFO_WMEM_QUEUED])+int64(c.tls.heldBytes()))
}

// socketMemoryInfo returns the kernel's SO_MEMINFO, or zeros if the call fails.
func socketMemoryInfo(fd int) (info [unix.SK_MEMINFO_VARS]uint32) {
	size := uint32(unsafe.Sizeof(info))
	_, _, _ = unix.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_MEMINFO,
		uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	return info
}

// chargeSocket replaces the charge for the socket of c with the given number of bytes. The new charge goes to the
// connection's current account, which may have changed with a login, and is nil before the first input.
func (l *loop) chargeSocket(c *Conn, bytes int64) {
	m := &c.socket
	if m.account != nil {
		m.account.socket.Add(-m.bytes)
	}
	l.s.socketBytes.Add(bytes - m.bytes)
	m.bytes = bytes
	m.account = c.account.Load()
	m.sent = 0 // the new charge covers what was written so far
	if m.account != nil {
		m.account.socket.Add(bytes)
	}
}

// sweepSocket measures the socket of c if its queues can change although nothing is written to it: unread input collects
// while c is paused, and a queue that was not empty may have drained.
func (l *loop) sweepSocket(c *Conn) {
	mayChange := c.paused || c.socket.bytes > 0
	if l.s.o.MaxSocketBytes > 0 && mayChange {
		l.measureSocket(c)
	}
}

// limitSockets enforces the limit on the total of all loops. It first measures this loop's sockets if that is due, or if
// the total is over the limit, so that it does not close connections because of old measurements.
func (l *loop) limitSockets() {
	s, w := l.s, &l.sockets
	limit := s.o.MaxSocketBytes
	if limit == 0 {
		return
	}
	if w.due || s.socketBytes.Load() > limit {
		w.sent, w.due = 0, false
		for _, c := range l.conns {
			if c.socket.sent > 0 || c.socket.bytes > 0 {
				l.measureSocket(c)
			}
		}
	}
	total := s.socketBytes.Load()
	// A shortage begins above half of the limit, but ends only at a quarter.
	staysShort := w.short && total > limit/4
	w.short = total > limit/2 || staysShort
	// A loop that is draining for shutdown closes its connections anyway.
	if total > limit && !l.draining {
		l.shedSockets()
	}
}

// shedSockets closes connections, the fullest first, until the total is within the limit or this loop has no candidate
// left. A connection is a candidate if its user holds more than half as much socket memory as the user who holds the most.
func (l *loop) shedSockets() {
	_, most := l.s.accounts.largest(func(a *account) int64 { return a.socket.Load() })
	var full []*Conn
	for _, c := range l.conns {
		if m := &c.socket; m.bytes > 0 && m.account != nil && m.account.socket.Load() > most/2 {
			full = append(full, c)
		}
	}
	slices.SortFunc(full, func(a, b *Conn) int { return cmp.Compare(b.socket.bytes, a.socket.bytes) })
	for _, c := range full {
		if l.s.socketBytes.Load() <= l.s.o.MaxSocketBytes {
			return
		}
		reason := l.shed(c, errSocketMemory) // counts and logs the closing, and returns its error
		l.close(c, reason)
	}
}

// releaseSocket ends the charge for a connection that is being closed. If the client has left responses unread, the
// connection is reset, so that the kernel frees them.
func (l *loop) releaseSocket(c *Conn) {
	mayHoldMuch := c.socket.bytes+int64(c.socket.sent) > maxOrphanBytes // otherwise the system call is not needed
	// A detached socket is still in use by its new owner (Request.Detach). At shutdown, clients must get their responses.
	mustStayIntact := c.detached || l.draining
	if mayHoldMuch && !mustStayIntact {
		unsent, err := unix.IoctlGetInt(c.fd, unix.SIOCOUTQNSD)
		if err == nil && unsent > maxOrphanBytes {
			// With a linger time of zero, close resets the connection.
			_ = unix.SetsockoptLinger(c.fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) // at worst the kernel times out
		}
	}
	l.chargeSocket(c, 0)
}
