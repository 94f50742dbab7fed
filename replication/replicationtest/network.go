package replicationtest

import (
	"time"

	"millrace/replication/isr"
)

// controllerID is the controller's address in the network. The controller runs on a machine of its own.
const controllerID isr.BrokerID = 0

const maxBrokers = 5

// network connects the nodes. Brokers exchange replication messages over one ordered connection per pair, which breaks
// when a message is lost. Messages to and from the controller are lost, repeated and reordered independently.
type network struct {
	*world
	blocked     [maxBrokers + 1][maxBrokers + 1]bool        // by sender and receiver
	severed     [maxBrokers + 1][maxBrokers + 1]bool        // likewise, and not restored by the end of another fault
	connections [maxBrokers + 1][maxBrokers + 1]*connection // the newest, by lower and higher ID
	// lossRate and replayRate are the probabilities that a message is lost, and that a copy of it arrives much later.
	lossRate, replayRate float64
}

type connectionState uint8

const (
	connected connectionState = iota
	draining                  // broken, but the messages in flight still arrive
	reset                     // broken
)

type connection struct {
	state   connectionState
	brokers [2]isr.BrokerID  // ascending
	ends    [2]*process      // nil if that broker was down
	arrival [2]time.Duration // of the last message to each end
}

// packet is a replication message with its partition and records.
type packet struct {
	partition int
	message   isr.Message
	records   []record
}

// datagram delivers a message to or from the controller.
func (n *network) datagram(l label, deliver func()) {
	if !n.carries(l.from, l.to) || n.chance(n.lossRate) {
		return
	}
	n.post(l, n.latency(), deliver)
	if n.chance(n.replayRate) {
		n.after(n.between(ms, longestReplay), deliver)
	}
}

func (n *network) send(from *process, p packet) {
	to := p.message.To
	if from.connections[to] == nil {
		from.connections[to] = n.dial(from.id, to)
	}
	c := from.connections[to]
	switch {
	case c.state != connected:
		return
	case !n.carries(from.id, to):
		n.disconnect(c, 1000*ms) // only a time-out reveals it
		return
	case c.ends[0] == nil || c.ends[1] == nil || n.chance(n.lossRate):
		n.disconnect(c, 20*ms)
		return
	}
	end := 0
	if to > from.id {
		end = 1
	}
	receiver := c.ends[end]
	c.arrival[end] = max(c.arrival[end], n.now+n.latency())
	receiver.post("message", from.id, []any{c, p}, c.arrival[end]-n.now, func() {
		if c.state == connected && receiver.connections[from.id] != c {
			receiver.connectionLost(from.id, receiver.connections[from.id])
			receiver.connections[from.id] = c
		}
		if c.state != reset && receiver.connections[from.id] == c {
			receiver.receive(p)
		}
	})
	if n.chance(n.replayRate) { // as if it had been delayed on another connection
		n.after(n.between(ms, 2000*ms), func() { n.node(to).deliver(func(q *process) { q.receive(p) }) })
	}
}

func (n *network) dial(a, b isr.BrokerID) *connection {
	a, b = min(a, b), max(a, b)
	ends := [2]*process{n.node(a).process, n.node(b).process}
	c := n.connections[a][b]
	if c == nil || c.state != connected || c.ends != ends {
		c = &connection{brokers: [2]isr.BrokerID{a, b}, ends: ends}
		n.connections[a][b] = c
	}
	return c
}

// disconnect breaks a connection. Each end notices that on its own, after between half of noticeWithin and all of it.
func (n *network) disconnect(c *connection, noticeWithin time.Duration) {
	if c == nil || c.state != connected {
		return
	}
	c.state = reset
	if n.chance(0.5) {
		c.state = draining
	}
	for i, p := range c.ends {
		if p == nil {
			continue
		}
		p.post("lost connection", c.brokers[1-i], c, n.between(noticeWithin/2, noticeWithin), func() {
			p.connectionLost(c.brokers[1-i], c)
		})
	}
}

// disconnectAll breaks the connections of a broker.
func (n *network) disconnectAll(id isr.BrokerID, noticeWithin time.Duration) {
	for _, peer := range n.nodes {
		n.disconnect(n.connections[min(id, peer.id)][max(id, peer.id)], noticeWithin)
	}
}

func (n *network) unblockAll() {
	clear(n.blocked[:])
	clear(n.severed[:])
}

func (n *network) carries(from, to isr.BrokerID) bool {
	return from == to || !n.blocked[from][to] && !n.severed[from][to]
}

// connected reports whether a connection between two nodes can work.
func (n *network) connected(a, b isr.BrokerID) bool { return n.carries(a, b) && n.carries(b, a) }

// superviseConnections stands in for the keep-alives of a process's connections.
func (n *network) superviseConnections(p *process) {
	for peer, c := range p.connections {
		if !n.connected(p.id, isr.BrokerID(peer)) {
			n.disconnect(c, 1000*ms)
		}
	}
}

// longestReplay is how much later a datagram may arrive a second time.
const longestReplay = 2000 * ms
