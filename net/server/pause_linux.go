package server

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"
)

// gnet reads whatever arrives and has no API to pause a connection. For backpressure, this file removes the
// connection's read interest directly from the loop's epoll, whose descriptor it finds by reflection. That is safe only
// because this package never calls gnet's Write, which would restore the interest. It also depends on gnet's internals,
// so the gnet version is pinned and TestAConnectionPastItsBudgetIsNotRead verifies the mechanism.

const (
	eventsNone = 0
	eventsRead = unix.EPOLLIN | unix.EPOLLPRI // as gnet registers connections
)

// epollOf finds the epoll descriptor of the loop that owns g.
func epollOf(g gnet.Conn) (int, error) {
	v := reflect.ValueOf(g)
	// Follow the unexported fields g.loop.poller.fd.
	for _, name := range []string{"loop", "poller", "fd"} {
		if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
			return 0, fmt.Errorf("gnet connection has no field %s", name)
		}
		v = v.Elem().FieldByName(name)
	}
	if v.Kind() != reflect.Int {
		return 0, errors.New("gnet poller has no file descriptor")
	}
	return int(v.Int()), nil
}

// setInterest sets the events that the loop's epoll reports for fd.
func (l *loop) setInterest(fd int, events uint32) error {
	err := unix.EpollCtl(l.epollFd, unix.EPOLL_CTL_MOD, fd, &unix.EpollEvent{Fd: int32(fd), Events: events})
	if err != nil {
		return fmt.Errorf("epoll_ctl mod on the loop's epoll: %w", err)
	}
	return nil
}

// pause removes the read interest of c. Connections pause between frames, except at shutdown.
func (l *loop) pause(c *Conn) error {
	if c.paused {
		return nil
	}
	if err := l.setInterest(c.fd, eventsNone); err != nil {
		return err
	}
	c.paused = true
	l.n.paused.Add(1)
	return nil
}

// resume restores the read interest of c. It then processes the input that had been read before the pause, which may pause c
// again. The caller must flush c afterwards.
func (l *loop) resume(c *Conn) error {
	c.paused = false
	l.n.paused.Add(-1)
	if err := l.setInterest(c.fd, eventsRead); err != nil {
		return err
	}
	return l.consumeHeld(c)
}

// peerClosed reports whether the client has closed its side. It polls the socket, because the loop's epoll does not report
// that while c is paused.
func (l *loop) peerClosed(c *Conn) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(c.fd), Events: unix.POLLRDHUP}}, 0)
	return err == nil && n > 0
}
