package replication

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/peer"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/replicationtest"
	"millrace/segment"
)

// cluster is three brokers on the loopback interface that hold one partition, and a controller whose decisions reach
// all running brokers at once. Broker 1 is the first leader, and min.insync.replicas is 2.
type cluster struct {
	t          *testing.T
	durability isr.Durability
	brokers    [4]atomic.Pointer[broker] // by ID; nil while the broker is down
	view       atomic.Pointer[[]election.Broker]
	committed  signal
	proposals  logBuffer // one line for each proposed ISR

	mu         sync.Mutex
	controller *election.Controller
	image      replicationtest.Image
	starts     byte
}

// broker is one run of a broker.
type broker struct {
	*Partition
	id       int32
	epoch    isr.BrokerEpoch
	listener net.Listener
	log      *logBuffer
}

var testPartitionID = election.PartitionID{Topic: testTopicID}

// newCluster starts a cluster. configure, if not nil, may change the options of each broker's log dir.
func newCluster(t *testing.T, d isr.Durability, configure func(id int32, o *segment.DirOptions)) *cluster {
	c := &cluster{t: t, durability: d, committed: make(signal, 1)}
	c.controller, _ = election.New(&c.image, 0, election.DefaultTimeouts())
	for id := int32(1); id <= 3; id++ {
		var o segment.DirOptions
		if configure != nil {
			configure(id, &o)
		}
		c.start(id, openDir(t, o))
	}
	c.decide(func() election.Decision {
		s := withDurability(ledBy(1, 0, 1, 2, 3), d)
		s.MinISR = 2
		c.image.SetPartition(election.Partition{ID: testPartitionID, PartitionState: s})
		return election.Decision{}
	})
	return c
}

func (c *cluster) Standing() isr.Standing { return isr.Current }
func (c *cluster) InSession() bool        { return true }

func (c *cluster) Broker(id isr.BrokerID) (isr.BrokerEpoch, bool) {
	for _, b := range *c.view.Load() {
		if b.ID == id {
			return b.Epoch, b.Status == election.Active
		}
	}
	return isr.NoBrokerEpoch, false
}

func (c *cluster) broker(id int32) *broker { return c.brokers[id].Load() }

// decide commits the controller's decision and publishes the metadata.
func (c *cluster) decide(f func() election.Decision) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range f().Records {
		c.image.Apply(r)
	}
	view := slices.Collect(c.image.Brokers())
	c.view.Store(&view)
	if p, ok := c.image.Partition(testPartitionID); ok {
		for i := range c.brokers {
			if b := c.brokers[i].Load(); b != nil {
				b.Update(p.PartitionState)
			}
		}
	}
	c.committed.Advanced(nil)
}

func (c *cluster) propose(p election.Proposal) {
	c.proposals.logger().Info("proposal", "members", len(p.ISR), "reason", p.Reason)
	go c.decide(func() election.Decision {
		d, _ := c.controller.AlterPartition(&c.image, 0, p.Partition, p.AlterPartition)
		return d
	})
}

// start starts a broker on a log dir, and registers it.
func (c *cluster) start(id int32, dir *segment.Dir) *broker {
	self := peer.Identity{ClusterID: "c", NodeID: id}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(c.t, err)
	b := &broker{id: id, listener: listener, log: newLogBuffer()}
	timeouts := isr.DefaultTimeouts()
	timeouts.SlowFollowerTimeout, timeouts.MaxLag, timeouts.MaxBackoff = time.Hour, time.Hour, 50*time.Millisecond
	n := NewNode(NodeOptions{
		ID: id, Cluster: c, Propose: c.propose, Timeouts: timeouts, Logger: b.log.logger(),
		Dial: func(ctx context.Context, to int32, purpose peer.Purpose) (*peer.Conn, error) {
			if remote := c.broker(to); remote != nil {
				return peer.Dialer(nil).Dial(ctx, remote.listener.Addr().String(), self, to, purpose)
			}
			return nil, net.ErrClosed
		},
	})
	c.t.Cleanup(func() {
		listener.Close()
		n.Close()
		if c.t.Failed() {
			c.t.Logf("log of broker %d:\n%s", id, b.log)
		}
	})
	go serve(listener, self, n)
	b.Partition, err = n.Open(dir, "t", testTopicID, 0, logConfig(c.durability))
	must(c.t, err)
	c.register(b)
	return b
}

func serve(listener net.Listener, self peer.Identity, n *Node) {
	for {
		nc, err := listener.Accept()
		if err != nil {
			return
		}
		if conn, err := (peer.Acceptor{}).Accept(nc, self); err == nil {
			n.Accept(conn)
		}
	}
}

func (c *cluster) register(b *broker) {
	var err error
	c.decide(func() (d election.Decision) {
		c.starts++
		r := election.Registration{
			ID: b.id, Incarnation: election.UUID{c.starts}, LogDirs: []election.UUID{{byte(b.id)}},
			Replaces: isr.NoBrokerEpoch, CleanShutdownEpoch: isr.NoBrokerEpoch,
		}
		if old, ok := c.image.Broker(b.id); ok {
			r.Replaces = old.Epoch
		}
		b.epoch, d, err = c.controller.Register(&c.image, 0, r)
		return d
	})
	must(c.t, err)
	b.node.SetBrokerEpoch(b.epoch)
	c.brokers[b.id].Store(b)
	c.decide(func() (d election.Decision) {
		h := election.Heartbeat{ID: b.id, Epoch: b.epoch, NextMetadataOffset: c.image.NextOffset()}
		_, d, err = c.controller.Heartbeat(&c.image, 0, h)
		return d
	})
	must(c.t, err)
}

// stop ends a broker without telling the controller. The log dir stays open.
func (c *cluster) stop(id int32) *broker {
	b := c.brokers[id].Swap(nil)
	b.listener.Close()
	b.node.Close()
	return b
}

// fence lets the controller find that a stopped broker's port is closed.
func (c *cluster) fence(b *broker) {
	for _, active := c.Broker(b.id); active; _, active = c.Broker(b.id) {
		c.decide(func() election.Decision { return c.controller.ConnectionRefused(&c.image, 0, b.id, b.epoch) })
	}
}

// restart starts a stopped broker again on its log dir.
func (c *cluster) restart(b *broker) *broker {
	dir := b.Log().Dir()
	must(c.t, dir.Close())
	return c.start(b.id, openDir(c.t, segment.DirOptions{Path: dir.Path()}))
}

// elect makes a broker the leader in a new epoch, with the given ISR.
func (c *cluster) elect(leader int32, members ...int32) {
	c.decide(func() election.Decision {
		return election.Decision{Records: []election.Record{election.PartitionChange{ID: testPartitionID, Leader: leader, ISR: members}}}
	})
}

func (c *cluster) state() isr.PartitionState {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, _ := c.image.Partition(testPartitionID)
	return p.PartitionState
}

func (c *cluster) leader() *Partition { return c.broker(c.state().Leader).Partition }

func (c *cluster) awaitISR(want ...int32) {
	c.t.Helper()
	for ctx := testContext(c.t); !slices.Equal(c.state().ISR, want); {
		select {
		case <-c.committed:
		case <-ctx.Done():
			c.t.Fatalf("state %+v, want ISR %v", c.state(), want)
		}
	}
}

// awaitIdentical waits until all running brokers have committed the leader's log, and compares their logs.
func (c *cluster) awaitIdentical() {
	c.t.Helper()
	leader := c.leader()
	end, want := leader.LogEndOffset(), contents(c.t, leader)
	for i := range c.brokers {
		b := c.brokers[i].Load()
		if b == nil {
			continue
		}
		awaitPartition(c.t, b.Partition, func() bool { return b.HighWatermark() == end })
		if got := contents(c.t, b.Partition); !bytes.Equal(got, want) {
			c.t.Fatalf("broker %d has %d bytes at %+v, which differ from the leader's %d at %+v",
				b.id, len(got), b.Offsets(), len(want), leader.Offsets())
		}
	}
}
