package proxy

import (
	"bytes"
	"io"
	"net"

	"millrace/net/peer"
)

// Proxy stands in front of one port of a node.
type Proxy struct {
	Target string
	// QueueBytes, if set, bounds the target's data that waits in the proxy, like the queue of a router.
	QueueBytes int
	// Admit is called before n bytes of a connection from node dialer are forwarded; reply says that the target sent
	// them. n is 0 for the opening and the end of a connection. Admit may wait, and returns false to close the connection.
	Admit func(dialer int32, reply bool, n int) bool
}

// Listen forwards the connections to addr until the listener is closed. Open connections outlive the listener.
func (p Proxy) Listen(addr string) (net.Listener, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go p.serve(c)
		}
	}()
	return listener, nil
}

func (p Proxy) serve(in net.Conn) {
	defer in.Close()
	var hello bytes.Buffer
	dialer, err := peer.ReadSender(io.TeeReader(in, &hello))
	if err != nil || !p.Admit(dialer.NodeID, false, 0) {
		return
	}
	out, err := net.Dial("tcp", p.Target)
	if err != nil {
		return
	}
	if p.QueueBytes > 0 {
		_ = out.(*net.TCPConn).SetReadBuffer(p.QueueBytes) // forwarding works with any buffer
	}
	go p.forward(in, out, dialer.NodeID, true)
	p.forward(out, io.MultiReader(&hello, in), dialer.NodeID, false)
}

// forward copies src to dst, and then closes dst.
func (p Proxy) forward(dst net.Conn, src io.Reader, dialer int32, reply bool) {
	defer dst.Close()
	chunk := make([]byte, 32<<10)
	for {
		n, readErr := src.Read(chunk)
		if !p.Admit(dialer, reply, n) {
			return
		}
		if _, err := dst.Write(chunk[:n]); err != nil || readErr != nil {
			return
		}
	}
}
