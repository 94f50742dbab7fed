package peertest

import (
	"bytes"
	"io"
	"net"

	"millrace/net/peer"
)

// Proxy stands in front of one port of a node.
type Proxy struct {
	Target string
	// Admit is called before the opening, the data or the end of a connection from node dialer is forwarded; reply says that it
	// comes from the target. Admit may wait, and returns false to close the connection.
	Admit func(dialer int32, reply bool) bool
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
	if err != nil || !p.Admit(dialer.NodeID, false) {
		return
	}
	out, err := net.Dial("tcp", p.Target)
	if err != nil {
		return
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
		if !p.Admit(dialer, reply) {
			return
		}
		if _, err := dst.Write(chunk[:n]); err != nil || readErr != nil {
			return
		}
	}
}
