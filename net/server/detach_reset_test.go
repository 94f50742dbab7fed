package server

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAConnectionThatWasResetIsNotDetached(t *testing.T) {
	entered, reset, result := make(chan struct{}), make(chan struct{}), make(chan net.Conn)
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		close(entered)
		<-reset
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(r.Conn.fd)}}, 10_000) // returns at the hangup
		nc, _ := r.Detach()
		result <- nc
	})})
	c := dial(t, s)
	c.send(requestFrame(0, 1, nil))
	<-entered
	if err := c.Conn.(*net.TCPConn).SetLinger(0); err != nil {
		t.Fatal(err)
	}
	c.Close()
	close(reset)
	if nc := <-result; nc != nil && nc.RemoteAddr() == nil {
		t.Error("the detached connection has no remote address")
	}
}
