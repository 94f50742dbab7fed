package server

import (
	"crypto/tls"
	"net"
	"net/netip"
	"testing"
	"time"

	"millrace/net/certs/certstest"
	"millrace/net/runtest"
)

const keyHello = 10_000

// dialFrom opens a TCP connection from 127.0.0.host.
func dialFrom(t *testing.T, s *Server, host byte) *client {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}
	c, err := d.DialContext(t.Context(), "tcp", s.Listeners()[0].Addr.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return &client{c, t}
}

// served reports whether a request is answered. It first starts TLS, if the test uses that.
func (c *client) served(key int16, body string) bool {
	if _, started := c.Conn.(*tls.Conn); overTLS(c.t) && !started {
		c.Conn = tls.Client(c.Conn, &tls.Config{InsecureSkipVerify: true})
	}
	_, _ = c.Write(requestFrame(key, 1, []byte(body))) // after an error the read fails too
	_, _, err := c.receive()
	return err == nil
}

// countServed opens connections from one address until one is refused.
func countServed(t *testing.T, s *Server, host byte) (n int) {
	for n < 100 && dialFrom(t, s, host).served(0, "") {
		n++
	}
	return n
}

func totalOf(n int) func(netip.Addr) (int, int) {
	return func(netip.Addr) (int, int) { return n, 1000 }
}

func forBothTransports(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, test)
	t.Run(name+"OverTLS", test)
}

func TestNodesHaveAReserveThatClientsCannotHold(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	const reserve = 40
	for name, o := range map[string]Options{
		"Total":       {Limits: totalOf(1)},
		"Address":     {Limits: func(netip.Addr) (int, int) { return 1000, 1 }},
		"Listener":    {ListenerLimit: func(*Listener) int { return 1 }},
		"Clients":     {MaxClients: 1},
		"Descriptors": {FdLimit: 3},
		"Memory":      {MaxConnMemory: 2 * tlsConnBytes},
	} {
		forBothTransports(t, name, func(t *testing.T) {
			o.Handler, o.LoginTimeout, o.MaxOverLimitConns, o.NodeAPIKey = echo, time.Hour, reserve, keyHello
			o.ServesNodes = func(*Listener) bool { return true }
			s := startServer(t, o)
			clients := countServed(t, s, 1) + countServed(t, s, 2)
			if clients > 12 {
				t.Fatalf("%d clients are served", clients)
			}
			refused := s.Stats().Refused
			slowNode := dialFrom(t, s, 2)
			for range 3 * reserve {
				dialFrom(t, s, 1)
			}
			runtest.Until(t, 10*time.Second, "idle connections displace each other", func() bool {
				st := s.Stats()
				return st.Refused == refused+2*reserve+1 && st.Connections == int64(clients+reserve)
			})
			if !slowNode.served(keyHello, "") {
				t.Error("a node was displaced by the connections of another address")
			}
			if !dialFrom(t, s, 1).served(keyHello, "") {
				t.Error("a node at the address of the clients was refused")
			}
			if dialFrom(t, s, 1).served(0, "") {
				t.Error("a client was served from the reserve")
			}
		})
	}
}

func TestAnIdleConnectionLeavesTheReserve(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{Handler: echo, FdLimit: 3, LoginTimeout: time.Millisecond, ServesNodes: func(*Listener) bool { return true }})
	dial(t, s).wantClosed()
}

func TestOneAddressLeavesConnectionsForAnother(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]Options{"max.connections": {Limits: totalOf(8)}, "descriptors": {MaxClients: 8}} {
		o.Handler = echo
		s := startServer(t, o)
		if lone, second := countServed(t, s, 1), countServed(t, s, 2); lone != 8 || second != 2 {
			t.Errorf("%s: the first address gets %d connections and the second %d, want 8 and 2", name, lone, second)
		}
	}
}

func TestOneUserLeavesConnectionsForAnother(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{
		Limits: totalOf(8), Listeners: []ListenerConfig{{Name: "SASL", Host: "127.0.0.1", RequiresLogin: true}},
		Handler: handlerFunc(func(r *Request) {
			r.Conn.SetPrincipal(Principal{Name: UserType + string(r.Body), Mechanism: "PLAIN"})
			respond(r, nil)
		}),
	})
	for i := range 20 {
		c := dialFrom(t, s, 1)
		if served := c.served(keyLogin, "alice"); served && i >= 6 {
			c.wantClosed()
		} else if !served && i < 6 {
			t.Fatalf("connection %d of alice was refused", i)
		}
	}
	bob := dialFrom(t, s, 1)
	for i := range 2 { // the second request shows that the connection stays open after the login
		if !bob.served(keyLogin, "bob") {
			t.Fatalf("request %d of bob was refused", i)
		}
	}
}

func TestConnectionsStayWithinTheirMemory(t *testing.T) {
	t.Parallel()
	forBothTransports(t, "Idle", func(t *testing.T) {
		const memory = 10 * tlsConnBytes
		s, each := startServer(t, Options{Handler: echo, MaxConnMemory: memory}), PlainConnBytes
		if overTLS(t) {
			each = tlsConnBytes
		}
		n := 0
		for host := range byte(5) {
			n += countServed(t, s, host+1)
		}
		if n*each > memory || n*each < memory*3/4 {
			t.Errorf("%d connections of %d bytes in %d bytes", n, each, memory)
		}
	})
}

// A record that does not end stands for an unfinished handshake message, which crypto/tls cannot be made to send.
func TestTLSInputWithoutDataIsBounded(t *testing.T) {
	session := &tlsSession{bytesWithoutData: maxBytesWithoutData}
	session.buffers.in = []byte{recordHandshake, 3, 3, 1, 0, 0}
	session.conn = tls.Server(&session.buffers, serverContext(t, certstest.New(t), "none").Server())
	if _, err := session.read(make([]byte, 1)); err == nil {
		t.Error("the session goes on")
	}
}
