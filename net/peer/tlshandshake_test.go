package peer

import (
	"crypto/tls"
	"errors"
	"net"
	"testing"

	"millrace/net/certs/certstest"
	"millrace/net/fair"
	"millrace/net/tlsconf"
)

func TestAnAcceptedTLSHandshakeHasBoundedInput(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ca := certstest.New(t)
	cert := ca.ClientConfig(ca.Node("node", "127.0.0.1")).Certificates[0]
	huge := cert
	huge.Certificate = [][]byte{cert.Certificate[0], make([]byte, 250<<10)}
	go func() {
		config := ca.ClientConfig()
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &huge, nil }
		if c, err := tls.Dial("tcp", l.Addr().String(), config); err == nil {
			_, _ = c.Read(make([]byte, 1)) // until the other end closes
			c.Close()
		}
	}()
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	a := Acceptor{TLS: &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert}}
	if _, _, err := a.acceptTLS(nc.(*net.TCPConn)); !errors.Is(err, tlsconf.ErrHandshakeTooLarge) {
		t.Errorf("got %v, want the handshake ended for its size", err)
	}
}

func TestAFloodOfTLSHandshakesDisplacesOnlyItself(t *testing.T) {
	const excess = 50
	queue, flood, node := &turns{processors: fair.NewSemaphore(1, 1)}, fair.User{Name: "flood"}, fair.User{Name: "node"}
	if err := queue.acquire(flood); err != nil {
		t.Fatal(err)
	}
	type result struct {
		source fair.User
		err    error
	}
	results := make(chan result)
	wait := func(source fair.User) { results <- result{source, queue.acquire(source)} }
	go wait(node)
	for range MaxHandshakes + excess - 1 {
		go wait(flood)
	}
	for range excess {
		if r := <-results; r.source != flood || r.err == nil {
			t.Fatalf("got %+v while the processor is taken, want the flood displaced", r)
		}
	}
	for holder, i := flood, 0; i < MaxHandshakes; i++ {
		queue.processors.Release(holder, 1)
		r := <-results
		holder = r.source
		if r.err != nil {
			t.Fatalf("waiter %d: %+v", i, r)
		}
	}
}
