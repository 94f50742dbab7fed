package stream

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"millrace/net/certs/certstest"
	"millrace/net/peer"
	"millrace/net/tlsconf"
	"millrace/segment"
)

// socketPair returns a socket, and the other end of its connection.
func socketPair(t testing.TB, encrypted bool) (s *socket, other net.Conn) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	c := must(net.Dial("tcp", listener.Addr().String()))
	other = must(listener.Accept())
	conn := &peer.Conn{Conn: c, TCP: c.(*net.TCPConn)}
	if encrypted {
		ca := certstest.New(t)
		config := ca.ClientConfig(ca.Node("leader"))
		config.ServerName = "localhost"
		client, server := tls.Client(&tlsconf.Socket{Conn: c}, config), tls.Server(other, config)
		accepted := make(chan error)
		go func() { accepted <- server.Handshake() }()
		if err := errors.Join(client.Handshake(), <-accepted); err != nil {
			t.Fatal(err)
		}
		conn.Conn, other = client, server
	}
	s = must(newSocket(conn, new(counters)))
	t.Cleanup(func() {
		s.close()
		_ = other.Close()
	})
	return s, other
}

func TestAlertOfTheReaderIsSentWithTheNextFlush(t *testing.T) {
	s, other := socketPair(t, true)
	corrupt := append([]byte{23, 3, 3, 0, 40}, make([]byte, 40)...)
	must(other.(*tls.Conn).NetConn().Write(corrupt))
	if _, err := s.Read(make([]byte, 1)); err == nil {
		t.Fatal("a corrupt record was accepted")
	}
	if err := s.flush(new(output)); err != nil {
		t.Fatal(err)
	}
	if _, err := other.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "bad record MAC") {
		t.Errorf("the peer got %v", err)
	}
}

func BenchmarkFlush1MiBOverTLS(b *testing.B) {
	const size = 1 << 20
	s, other := socketPair(b, true)
	go func() { _, _ = io.Copy(io.Discard, other) }()
	memory := bytes.Repeat([]byte{1}, 128*size) // exceeds the CPU cache
	var out output
	b.SetBytes(size)
	b.ReportAllocs()
	for at := 0; b.Loop(); at = (at + size) % len(memory) {
		out.ranges = append(out.ranges, segment.Range{Mem: memory[at : at+size], Len: size})
		if err := s.flush(&out); err != nil {
			b.Fatal(err)
		}
	}
}
