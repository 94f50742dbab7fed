package server

import (
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"millrace/net/runtest"
)

// queuedOnPort returns the bytes in the kernel's queues of the sockets of a listener, including those that it has closed.
func queuedOnPort(t *testing.T, addr string) (total int64) {
	time.Sleep(50 * time.Millisecond) // callers poll, and each read of the table scans all sockets of the machine
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		t.Fatal(err)
	}
	hex := func(s string) int64 { n, _ := strconv.ParseInt(s, 16, 64); return n }
	_, port, _ := net.SplitHostPort(addr)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(strings.ReplaceAll(line, ":", " ")) // slot, host, port, host, port, state, sent, received
		if strconv.FormatInt(hex(f[2]), 10) == port {
			total += hex(f[6]) + hex(f[7])
		}
	}
	return total
}

func TestClientsThatDoNotReadHoldLittleKernelMemory(t *testing.T) {
	runtest.SkipIfShort(t)
	askWithoutReading(t, 20)
}

func TestClientsThatDoNotReadHoldLittleKernelMemory_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	askWithoutReading(t, 60)
}

func askWithoutReading(t *testing.T, clients int64) {
	const limit, responses, size = 8 << 20, 4, 1 << 20
	for name, halfClosed := range map[string]bool{"open": false, "closed by the server": true} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, Options{Handler: queueHandler{size}, MaxSocketBytes: limit, MaxOutputBytes: 1 << 30})
			var addr string
			for i := range clients {
				c := dial(t, s)
				addr = c.RemoteAddr().String()
				sent := s.Stats().BytesOut
				c.ask(0, responses)
				runtest.Until(t, 10*time.Second, "the responses have begun", func() bool { st := s.Stats(); return st.Requests == (i+1)*responses && st.BytesOut > sent })
				if halfClosed {
					_ = c.Conn.(*net.TCPConn).CloseWrite() // the connection may have been reset
				}
			}
			runtest.Until(t, 10*time.Second, "the kernel's queues are within the limit", func() bool { return queuedOnPort(t, addr) <= limit*5/4 })

			// Any connection of the user who holds the memory may be closed, so the client that reads is another user.
			reader := dialFrom(t, s, 2)
			reader.ask(0, responses)
			for i := range int32(responses) {
				reader.want(i, numbered(i, size))
			}
		})
	}
}

func TestSlowReadersAreNotClosedForSocketMemory(t *testing.T) {
	runtest.SkipIfShort(t)
	const limit, clients, size = 32 << 20, 60, 1 << 20
	s := startServer(t, Options{Handler: queueHandler{size}, MaxSocketBytes: limit, MaxOutputBytes: 1 << 30})
	var all []*client
	for range clients {
		c, sent := dial(t, s), s.Stats().BytesOut
		c.ask(0, 1)
		runtest.Until(t, 10*time.Second, "the response has begun", func() bool { return s.Stats().BytesOut > sent })
		all = append(all, c)
	}
	for _, c := range all {
		c.want(0, numbered(0, size))
	}
}

func TestPausedClientsHoldLittleKernelMemory(t *testing.T) {
	runtest.SkipIfShort(t)
	const limit, clients = 1 << 20, 40
	s := startServer(t, Options{Handler: handlerFunc(func(*Request) {}), MaxSocketBytes: limit, MaxConnRequests: 1})
	var addr string
	for range clients {
		c := dial(t, s)
		addr = c.RemoteAddr().String()
		go func() {
			for frame := requestFrame(3, 0, make([]byte, 60<<10)); ; {
				if _, err := c.Write(frame); err != nil {
					return
				}
			}
		}()
	}
	runtest.Until(t, 10*time.Second, "connections are closed", func() bool { return s.Stats().Shed > 0 && queuedOnPort(t, addr) <= limit*5/4 })
}
