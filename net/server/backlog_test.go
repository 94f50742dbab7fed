package server

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/runtest"
)

func TestTheTasksOfOneUserDoNotDelayThoseOfAnother(t *testing.T) {
	const slowTasks = 100_000
	var ran atomic.Int64
	var over atomic.Bool
	s := startServer(t, Options{Loops: 1, Handler: handlerFunc(func(r *Request) {
		if string(r.Body) == "flood" {
			for range slowTasks {
				r.Conn.Post(TaskFunc(func() {
					ran.Add(1)
					if !over.Load() {
						time.Sleep(100 * time.Microsecond)
					}
				}))
			}
		}
		r.Conn.Post(TaskFunc(func() { respond(r, nil) }))
	})})
	flood := dial(t, s)
	flood.send(requestFrame(0, 1, []byte("flood")))
	runtest.Until(t, 10*time.Second, "the flood has begun", func() bool { return ran.Load() > 0 })

	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	conn, err := dialer.Dial("tcp", flood.RemoteAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	quiet := &client{Conn: conn, t: t}
	quiet.send(requestFrame(0, 2, nil))
	quiet.want(2, nil)
	if ran.Load() == slowTasks {
		t.Error("the quiet user has waited for all tasks of the other")
	}
	over.Store(true)
	flood.want(1, nil)
	if n := ran.Load(); n != slowTasks {
		t.Errorf("the last task ran after %d of the %d before it", n, slowTasks)
	}
}
