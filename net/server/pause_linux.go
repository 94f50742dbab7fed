package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"sync"
	"time"

	"github.com/panjf2000/gnet/v2"
	"github.com/panjf2000/gnet/v2/pkg/pool/goroutine"
	"golang.org/x/sys/unix"
)

// gnet reads whatever arrives and has no API to pause a connection. For backpressure, this file removes the
// connection's read interest directly from the loop's epoll, whose descriptor it finds by reflection. That is safe only
// because this package never calls gnet's Write, which would restore the interest. It also depends on gnet's internals,
// so the gnet version is pinned and every loop verifies the mechanism at startup (checkPause).

const (
	eventsNone = 0
	eventsRead = unix.EPOLLIN | unix.EPOLLPRI // as gnet registers connections
)

// epollOf finds the epoll descriptor of the loop that owns g.
func epollOf(g gnet.Conn) (int, error) {
	v := reflect.ValueOf(g)
	for _, name := range []string{"loop", "poller"} {
		if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
			return 0, fmt.Errorf("gnet connection has no field %s", name)
		}
		v = v.Elem().FieldByName(name)
	}
	if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
		return 0, errors.New("gnet connection has no poller")
	}
	v = v.Elem().FieldByName("fd")
	if v.Kind() != reflect.Int {
		return 0, errors.New("gnet poller has no file descriptor")
	}
	return int(v.Int()), nil
}

func (l *loop) setInterest(fd int, events uint32) error {
	err := unix.EpollCtl(l.epoll, unix.EPOLL_CTL_MOD, fd, &unix.EpollEvent{Fd: int32(fd), Events: events})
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

// resume restores the read interest of c and consumes its held input, which may pause it again. The caller must flush c
// afterwards.
func (l *loop) resume(c *Conn) error {
	c.paused = false
	l.n.paused.Add(-1)
	if err := l.setInterest(c.fd, eventsRead); err != nil {
		return err
	}
	return l.consumeHeld(c)
}

// peerClosed reports whether the client has closed its side. The loop's epoll does not tell while c is paused.
func (l *loop) peerClosed(c *Conn) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(c.fd), Events: unix.POLLRDHUP}}, 0)
	return err == nil && n > 0
}

// checkTimeout bounds each step of checkPause. It is long so that a busy machine is not mistaken for an incompatible
// gnet.
const checkTimeout = 30 * time.Second

var errLoopStuck = errors.New("the event loop is not responding")

// checkPause verifies that read interest can be removed and restored on l. Without read interest, a byte on the wakeup
// socket must stay unread while the loop keeps reading a second connection, the canary. With the interest restored, the
// byte must be read.
func (l *loop) checkPause() error {
	var err error
	if l.epoll, err = epollOf(l.wakeupConn); err != nil {
		return err
	}
	w, err := l.enrollCanary()
	if err != nil {
		return err
	}
	defer w.ours.Close()
	fd := l.wakeupConn.Fd()
	if err := l.setInterest(fd, eventsNone); err != nil {
		return err
	}
	woken := make(chan struct{})
	l.post(TaskFunc(func() { close(woken) }))
	for range 2 { // the wakeup could follow the canary within one poll, but not within two
		if err := w.ping(); err != nil {
			return err
		}
	}
	select {
	case <-woken:
		return errors.New("a connection without read interest was read")
	default:
	}
	if err := l.setInterest(fd, eventsRead); err != nil {
		return err
	}
	select {
	case <-woken:
		return nil
	case <-time.After(checkTimeout):
		return errors.New("a connection was not read after its read interest was restored")
	}
}

// canary is a connection that proves that its loop has called epoll_wait. A task in gnet's queue would not prove it,
// because many tasks can run between two calls.
type canary struct {
	ours *os.File
	read chan struct{}
}

// enrollCanary registers a canary with l.
func (l *loop) enrollCanary() (*canary, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	w := &canary{ours: ours, read: make(chan struct{}, 1)}
	defer useGnetWorkers()()
	result, err := l.ev.Enroll(gnet.NewContext(context.Background(), w), theirs)
	if err == nil {
		err = (<-result).Err
	}
	if err != nil {
		_ = ours.Close()
		return nil, fmt.Errorf("enroll a connection on the event loop: %w", err)
	}
	return w, nil
}

// gnetWorkersMu guards gnet's global pool of goroutines, which only EventLoop.Enroll needs.
var gnetWorkersMu sync.Mutex

// useGnetWorkers provides that pool until stop is called. An open pool wakes the process twice a second.
func useGnetWorkers() (stop func()) {
	gnetWorkersMu.Lock()
	goroutine.DefaultWorkerPool.Release()
	goroutine.DefaultWorkerPool = goroutine.Default()
	return func() {
		goroutine.DefaultWorkerPool.Release()
		gnetWorkersMu.Unlock()
	}
}

// ping sends a byte and waits until the loop has read it.
func (w *canary) ping() error {
	if _, err := w.ours.Write([]byte{1}); err != nil {
		return fmt.Errorf("write to the event loop: %w", err)
	}
	select {
	case <-w.read:
		return nil
	case <-time.After(checkTimeout):
		return errLoopStuck
	}
}
