package server

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// writableWatcher tells a loop when a full socket can be written again. gnet has no callback for that, so the server has an
// auxiliary epoll with a goroutine of its own. A connection whose socket is full is "armed": it is registered here for one
// event, and is not flushed until that event arrives. The event carries the connection ID rather than the descriptor,
// because descriptors are reused.
type writableWatcher struct {
	epollFd int
	stopFd  int // an eventfd; writing to it ends the goroutine
	mu      sync.Mutex
	conns   map[uint64]*Conn // the registered connections by ID; guarded by mu
	done    chan struct{}    // closed when the goroutine has ended
}

// startWritableWatcher creates the epoll and starts its goroutine.
func startWritableWatcher() (*writableWatcher, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll_create: %w", err)
	}
	stop, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		_ = unix.Close(epoll)
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	// The eventfd is registered with the ID 0, which no connection has because their IDs start at 1.
	if err := unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, stop, &unix.EpollEvent{Events: unix.EPOLLIN}); err != nil {
		_, _ = unix.Close(epoll), unix.Close(stop)
		return nil, fmt.Errorf("epoll_ctl add eventfd: %w", err)
	}
	w := &writableWatcher{epollFd: epoll, stopFd: stop, conns: map[uint64]*Conn{}, done: make(chan struct{})}
	go w.run()
	return w, nil
}

// run wakes the loops of connections that have become writable. It blocks in epoll_wait on its own thread, because the
// runtime's poller would deliver the event late when all processors are busy.
func (w *writableWatcher) run() {
	defer close(w.done)
	events := make([]unix.EpollEvent, 256)
	for {
		n, err := unix.EpollWait(w.epollFd, events, -1)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			panic(fmt.Sprintf("server: epoll_wait on descriptor %d: %v", w.epollFd, err))
		}
		for i := range events[:n] {
			id := eventID(&events[i])
			if id == 0 { // the eventfd: close was called
				return
			}
			w.mu.Lock()
			c := w.conns[id]
			w.mu.Unlock()
			if c != nil { // otherwise the connection has closed since the event
				c.loop.post(TaskFunc(func() {
					c.armed = false
					c.loop.markDirty(c) // schedules a flush
				}))
			}
		}
	}
}

// eventID returns the connection ID that arm has stored in an event. The fields Fd and Pad are the two halves of epoll's
// 64 bits of user data.
func eventID(e *unix.EpollEvent) uint64 { return uint64(uint32(e.Fd)) | uint64(uint32(e.Pad))<<32 }

// arm requests one wakeup for c when its socket becomes writable. It must run on c's event loop.
func (w *writableWatcher) arm(c *Conn) error {
	ev := unix.EpollEvent{Events: unix.EPOLLOUT | unix.EPOLLONESHOT, Fd: int32(uint32(c.id)), Pad: int32(uint32(c.id >> 32))}
	op := unix.EPOLL_CTL_MOD
	if !c.inEpoll {
		op = unix.EPOLL_CTL_ADD
		w.mu.Lock()
		w.conns[c.id] = c
		w.mu.Unlock()
		c.inEpoll = true
	}
	c.armed = true
	c.stall.begin(c.loop.now) // starts the timeout for a client that does not read
	if err := unix.EpollCtl(w.epollFd, op, c.fd, &ev); err != nil {
		return fmt.Errorf("epoll_ctl on the writable set: %w", err)
	}
	return nil
}

// forget removes a connection whose descriptor is about to be closed. It must run on c's event loop.
func (w *writableWatcher) forget(c *Conn) {
	if !c.inEpoll {
		return
	}
	c.inEpoll = false
	_ = unix.EpollCtl(w.epollFd, unix.EPOLL_CTL_DEL, c.fd, nil) // an error means that it was not registered
	w.mu.Lock()
	delete(w.conns, c.id)
	w.mu.Unlock()
}

// close ends the goroutine, waits for it, and closes both descriptors.
func (w *writableWatcher) close() {
	_, _ = unix.Write(w.stopFd, []byte{1, 0, 0, 0, 0, 0, 0, 0}) // any nonzero 8-byte value makes an eventfd readable
	<-w.done
	_, _ = unix.Close(w.epollFd), unix.Close(w.stopFd)
}
