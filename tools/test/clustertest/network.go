package clustertest

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync"

	"millrace/net/peer"
)

// noNode is the origin of a client's connection.
const noNode = -1

// network holds the proxies in front of the nodes' listeners.
type network struct {
	mu        sync.Mutex
	changed   sync.Cond                // a link was restored, or a connection was closed
	listeners map[int32][]net.Listener // of the nodes that are connected
	conns     map[*proxied]bool        // those that are open
	mtu       map[[2]int32]int         // the longest write that passes an impaired link; by pair of nodes, in both orders
}

// proxied is one connection through a proxy.
type proxied struct {
	from, to int32
	in, out  net.Conn
}

func newNetwork() *network {
	w := &network{listeners: map[int32][]net.Listener{}, conns: map[*proxied]bool{}, mtu: map[[2]int32]int{}}
	w.changed.L = &w.mu
	return w
}

// connect forwards connections for a node from the address public to the address bound.
func (w *network) connect(id int32, public, bound string) error {
	l, err := net.Listen("tcp", public)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listeners[id] = append(w.listeners[id], l)
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go w.serve(in, id, bound)
		}
	}()
	return nil
}

func (w *network) serve(in net.Conn, to int32, bound string) {
	defer in.Close()
	var start bytes.Buffer
	c := &proxied{from: noNode, to: to, in: in}
	sender, err := peer.ReadSender(io.TeeReader(in, &start))
	if err == nil {
		c.from = sender.NodeID
	}
	if c.out, err = net.Dial("tcp", bound); err != nil {
		return
	}
	defer c.out.Close()
	if !w.admit(c) {
		return
	}
	go w.forward(c, c.in, c.out)
	w.forward(c, c.out, io.MultiReader(&start, c.in))
}

// admit registers c unless one of its ends is disconnected. A node that is not part of the cluster counts as a client.
func (w *network) admit(c *proxied) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if own, known := w.listeners[c.from]; known && own == nil || w.listeners[c.to] == nil {
		return false
	}
	w.conns[c] = true
	return true
}

// forward copies one direction of c, and closes c when that direction ends.
func (w *network) forward(c *proxied, dst io.Writer, src io.Reader) {
	buf := make([]byte, 32<<10)
	for {
		n, err := src.Read(buf)
		if !w.awaitLink(c, n) || err != nil {
			break
		}
		if _, err := dst.Write(buf[:n]); err != nil {
			break
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closeLocked(c)
}

// awaitLink waits while the link of c does not carry n bytes, as TCP's retransmissions would. It reports whether c is
// still open.
func (w *network) awaitLink(c *proxied, n int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.conns[c] {
		if mtu, impaired := w.mtu[[2]int32{c.from, c.to}]; !impaired || n <= mtu {
			return true
		}
		w.changed.Wait()
	}
	return false
}

func (w *network) closeLocked(c *proxied) {
	delete(w.conns, c)
	c.in.Close()
	c.out.Close()
	w.changed.Broadcast()
}

// disconnect closes the ports and connections of some nodes. It calls then before any other node can notice.
func (w *network) disconnect(ids []int32, then func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	then()
	for _, id := range ids {
		for _, l := range w.listeners[id] {
			l.Close()
		}
		w.listeners[id] = nil
	}
	for c := range w.conns {
		if slices.Contains(ids, c.from) || slices.Contains(ids, c.to) {
			w.closeLocked(c)
		}
	}
}

// Cut holds back all traffic between n and the other given nodes until Heal. Clients still reach them all.
func (c *Cluster) Cut(n *Node, others ...*Node) { c.DropLargerThan(-1, n, others...) }

// DropLargerThan is like Cut, but a connection works until it carries more than mtu bytes at once.
func (c *Cluster) DropLargerThan(mtu int, n *Node, others ...*Node) {
	w := c.network
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range others {
		if o != n {
			w.mtu[[2]int32{n.ID, o.ID}], w.mtu[[2]int32{o.ID, n.ID}] = mtu, mtu
		}
	}
}

// Heal restores all links.
func (c *Cluster) Heal() {
	w := c.network
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.mtu)
	w.changed.Broadcast()
}
