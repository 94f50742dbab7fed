package main

import (
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"sync"

	"millrace/net/peer"
	"millrace/tools/test/rig"
)

// proxyNetwork puts a proxy in front of each port that nodes use to reach each other. It needs no privileges. A proxy
// listens only while its node runs, so that the others find the port of a dead node closed.
type proxyNetwork struct {
	nodes     map[int32]addresses
	listeners map[int32][]net.Listener

	mu      sync.Mutex
	changed sync.Cond // signaled when cuts changes
	cuts    []link
}

func newProxyNetwork() (*proxyNetwork, error) {
	p := &proxyNetwork{nodes: map[int32]addresses{}, listeners: map[int32][]net.Listener{}}
	p.changed.L = &p.mu
	var all [nodeCount]addresses
	var ports []*string
	for i := range all {
		a := &all[i]
		ports = append(ports, &a.client, &a.replication, &a.publicReplication, &a.controller, &a.publicController)
	}
	err := rig.FindPorts(ports...)
	for i, a := range all {
		p.nodes[int32(i+1)] = a
	}
	return p, err
}

func (p *proxyNetwork) String() string                 { return "proxies" }
func (p *proxyNetwork) addresses(node int32) addresses { return p.nodes[node] }
func (p *proxyNetwork) commandPrefix(int32) string     { return "" }

func (p *proxyNetwork) setRunning(node int32, running bool) error {
	for _, ln := range p.listeners[node] {
		ln.Close()
	}
	delete(p.listeners, node)
	if !running {
		return nil
	}
	a := p.nodes[node]
	return errors.Join(p.listen(node, a.publicReplication, a.replication), p.listen(node, a.publicController, a.controller))
}

func (p *proxyNetwork) listen(node int32, public, target string) error {
	ln, err := net.Listen("tcp", public)
	if err != nil {
		return err
	}
	p.listeners[node] = append(p.listeners[node], ln)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go p.serve(c, node, target)
		}
	}()
	return nil
}

// serve forwards one connection to node to. The connection's handshake names the node that it comes from.
func (p *proxyNetwork) serve(in net.Conn, to int32, target string) {
	defer in.Close()
	var hello bytes.Buffer
	from, err := peer.ReadSender(io.TeeReader(in, &hello))
	if err != nil {
		return
	}
	p.awaitOpen(link{from.NodeID, to})
	out, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go p.forward(in, out, link{to, from.NodeID})
	p.forward(out, io.MultiReader(&hello, in), link{from.NodeID, to})
}

// forward copies src to dst, and then closes dst. Neither data nor the end of the input crosses a link that is cut.
func (p *proxyNetwork) forward(dst net.Conn, src io.Reader, l link) {
	defer dst.Close()
	buf := make([]byte, 64<<10)
	for {
		n, readErr := src.Read(buf)
		p.awaitOpen(l)
		if _, err := dst.Write(buf[:n]); err != nil || readErr != nil {
			return
		}
	}
}

func (p *proxyNetwork) awaitOpen(l link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for slices.Contains(p.cuts, l) {
		p.changed.Wait()
	}
}

func (p *proxyNetwork) cut(links []link) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cuts = links
	p.changed.Broadcast()
	return nil
}
