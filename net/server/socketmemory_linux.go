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
// Above half of the limit there is a shortage. The kernel is then told to accept little unsent data, so responses wait in
// the server's own queues. Log data takes no memory there, because a queued response only refers to it. Above the limit, the
// users who hold the most lose connections.

const (
	// restrictedUnsentBytes is TCP_NOTSENT_LOWAT during a shortage. The kernel may exceed it by one packet.
	restrictedUnsentBytes = 16 << 10
	// maxOrphanBytes is how much unsent data a closed connection may leave to the kernel, which keeps it for minutes.
	maxOrphanBytes = 4 << 10
)

var errSocketMemory = errors.New("memory for socket buffers is exhausted")

// socketMemory is what is known about the queues of one socket. Only the connection's event loop uses it.
type socketMemory struct {
	measuredBytes int64    // the memory of the queues at the last measurement
	account       *account // the account that is charged with measuredBytes
	sentBytes     int      // bytes written since the last measurement
	restricted    bool     // TCP_NOTSENT_LOWAT is set
}

// socketWatch is the state with which one loop enforces Options.MaxSocketBytes. Only that loop uses it.
type socketWatch struct {
	sentBytes      int64 // bytes sent since the loop last measured all of its sockets
	measurementDue bool  // the loop's next iteration measures all of its sockets
	shortage       bool  // there is a shortage, so each socket gets TCP_NOTSENT_LOWAT before its next write
}

// noteSent records that n bytes have been written to the socket of c, and schedules a measurement when one is due.
func (l *loop) noteSent(c *Conn, n int) {
	limit := l.s.o.MaxSocketBytes
	w := &l.sockets
	if limit == 0 {
		return
	}
	c.socket.sentBytes += n
	w.sentBytes += int64(n)
	// Together, the loops send about a quarter of the limit between two measurements.
	if !w.measurementDue && w.sentBytes > limit/4/int64(len(l.s.loops)) {
		w.measurementDue = true
		l.notify() // schedules an iteration of the loop, which calls limitSockets
	}
}

// restrictDuringShortage sets TCP_NOTSENT_LOWAT on the socket of c during a shortage, and resets it afterwards. It is
// called before each write.
func (l *loop) restrictDuringShortage(c *Conn) {
	if c.socket.restricted == l.sockets.shortage {
		return
	}
	c.socket.restricted = l.sockets.shortage
	unsent := 0 // the system's default
	if c.socket.restricted {
		unsent = restrictedUnsentBytes
	}
	_ = unix.SetsockoptInt(c.fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsent) // the limit still holds without it
}

// measureSocket updates the charge for the socket of c. The charge covers the kernel's receive and send queues, and the TLS
// ciphertext that the socket has yet to accept.
func (l *loop) measureSocket(c *Conn) {
	info := socketMemoryInfo(c.fd)
	kernelBytes := int64(info[unix.SK_MEMINFO_RMEM_ALLOC]) + int64(info[unix.SK_MEMINFO_WMEM_QUEUED])
	l.chargeSocket(c, kernelBytes+int64(c.tls.heldBytes()))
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
		m.account.socketBytes.Add(-m.measuredBytes)
	}
	l.s.socketBytes.Add(bytes - m.measuredBytes)
	m.measuredBytes = bytes
	m.account = c.account.Load()
	m.sentBytes = 0 // the new charge covers what was written so far
	if m.account != nil {
		m.account.socketBytes.Add(bytes)
	}
}

// sweepSocket measures the socket of c if its queues can change although nothing is written to it: unread input collects
// while c is paused, and a queue that was not empty may have drained.
func (l *loop) sweepSocket(c *Conn) {
	mayChange := c.paused || c.socket.measuredBytes > 0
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
	if w.measurementDue || s.socketBytes.Load() > limit {
		w.sentBytes, w.measurementDue = 0, false
		for _, c := range l.conns {
			if c.socket.sentBytes > 0 || c.socket.measuredBytes > 0 {
				l.measureSocket(c)
			}
		}
	}
	total := s.socketBytes.Load()
	// A shortage begins above half of the limit, but ends only at a quarter, so that the state does not flap.
	staysShort := w.shortage && total > limit/4
	w.shortage = total > limit/2 || staysShort
	// A loop that is draining for shutdown closes its connections anyway.
	if total > limit && !l.draining {
		l.shedSockets()
	}
}

// shedSockets closes connections, the fullest first, until the total is within the limit or this loop has no candidate
// left. A connection is a candidate if its user holds more than half as much socket memory as the user who holds the most.
func (l *loop) shedSockets() {
	_, largestUserBytes := l.s.accounts.largest(func(a *account) int64 { return a.socketBytes.Load() })
	var candidates []*Conn
	for _, c := range l.conns {
		m := &c.socket
		isCharged := m.measuredBytes > 0 && m.account != nil
		if isCharged && m.account.socketBytes.Load() > largestUserBytes/2 {
			candidates = append(candidates, c)
		}
	}
	slices.SortFunc(candidates, func(a, b *Conn) int { return cmp.Compare(b.socket.measuredBytes, a.socket.measuredBytes) })
	for _, c := range candidates {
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
	mayHoldMuch := c.socket.measuredBytes+int64(c.socket.sentBytes) > maxOrphanBytes // otherwise the system call is not needed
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
