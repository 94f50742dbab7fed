package cluster

import (
	"errors"
	"net"
	"slices"
	"sync"

	"millrace/net/peer/peertest"
	"millrace/tools/test/rig"
)

// proxyNetwork puts a proxy in front of each port that nodes use to reach each other. It needs no privileges. A proxy
// listens only while its node runs, so that the others find the port of a dead node closed.
type proxyNetwork struct {
	nodes map[int32]addresses

	mu        sync.Mutex
	listeners map[int32][]net.Listener
	changed   sync.Cond // signaled when cuts changes
	cuts      []cut
}

func newProxyNetwork(nodes []int32) (*proxyNetwork, error) {
	p := &proxyNetwork{nodes: map[int32]addresses{}, listeners: map[int32][]net.Listener{}}
	p.changed.L = &p.mu
	all := make([]addresses, len(nodes))
	var ports []*string
	for i := range all {
		a := &all[i]
		ports = append(ports, &a.client, &a.replication, &a.publicReplication, &a.controller, &a.publicController)
	}
	err := rig.FindPorts(ports...)
	for i, a := range all {
		p.nodes[nodes[i]] = a
	}
	return p, err
}

func (p *proxyNetwork) addresses(node int32) addresses { return p.nodes[node] }
func (p *proxyNetwork) testerHost() string             { return "127.0.0.1" }
func (p *proxyNetwork) commandPrefix(int32) []string   { return nil }

func (p *proxyNetwork) setRunning(node int32, running bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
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
	// Neither data nor the end of the input crosses a link that is cut.
	admit := func(dialer int32, reply bool) bool {
		dialed := link{dialer, node}
		if reply {
			return p.awaitOpen(link{node, dialer}, dialed)
		}
		return p.awaitOpen(dialed, dialed)
	}
	ln, err := peertest.Proxy{Target: target, Admit: admit}.Listen(public)
	if err == nil {
		p.listeners[node] = append(p.listeners[node], ln)
	}
	return err
}

// awaitOpen waits while l drops the traffic of a connection that was opened in the direction dialed. It returns false if
// l rejects that traffic.
func (p *proxyNetwork) awaitOpen(l, dialed link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		i := slices.IndexFunc(p.cuts, func(c cut) bool { return c.link == l && (!c.onlyDialed || l == dialed) })
		if i < 0 || p.cuts[i].reject {
			return i < 0
		}
		p.changed.Wait()
	}
}

func (p *proxyNetwork) setCuts(cuts []cut) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cuts = cuts
	p.changed.Broadcast()
	return nil
}
