package replication

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/peer"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/stream"
	"millrace/segment"
)

// Memory bounds the buffers of replication. The zero Memory is for a process without a memory limit.
type Memory struct {
	Streams stream.Memory
	Repairs int64 // bytes of the batches that are fetched from other replicas to repair corrupt logs
}

// NodeOptions configures a Node. ID and Cluster are required. Propose, Dial and ReportFaults are used only for
// partitions that have more than one replica.
type NodeOptions struct {
	ID int32
	// Cluster tells the replicas which brokers are registered, and the state of this broker's lease from the controller.
	// It is called under the lock of a partition. It must therefore not take a lock that any goroutine holds while it calls
	// a method of a Partition.
	Cluster isr.Cluster
	// Propose sends a request for an ISR change to the controller. It must not block, and may lose the request.
	Propose func(election.Proposal)
	// Dial connects to another broker.
	Dial func(ctx context.Context, broker int32, purpose peer.Purpose) (*peer.Conn, error)
	// OnLeadership, if set, is called when a partition has begun or ceased to lead in an epoch. The calls for one
	// partition come in order. They usually come from within Partition.Update, Partition.Stop or Node.Close, and must not block.
	OnLeadership func(p *Partition, epoch int32, leader bool)
	// Throttle, if set, returns the rate limits for a follower that is neither in the ISR nor about to join it, or false if
	// there are none. It is called for each frame that is sent to such a follower on the connection for catching up.
	Throttle func(id election.PartitionID, follower int32) (Throttle, bool)
	// OnFault, if set, is called when Partition.Corrupt has become true, or an elected replica cannot lead. It must not
	// block.
	OnFault func()
	// ReportFaults reports faulty replicas to the controller. It returns when Partition.Update has been called with the
	// controller's decision.
	ReportFaults func(context.Context, []election.ReplicaFault) error
	// MaxBatchBytes returns the size of the largest batch that every broker can replicate. The restore of a backup from
	// tiered storage refuses larger batches.
	MaxBatchBytes func() int64
	// Tier and CommitStart are required if a partition uses tiered storage. Tier reads from the remote store. CommitStart
	// has the controller raise the log start offset in the metadata (isr.Tier.Start) to offset, unless the leader epoch
	// has ended. It returns when Update has been called with the result.
	Tier        TierReader
	CommitStart func(p *Partition, epoch int32, offset int64) error
	// Compression is the codec that this broker asks its leaders to use for the replication stream; see stream.Options.
	Compression string
	// Memory bounds the node's buffers.
	Memory Memory
	// Timeouts defaults to isr.DefaultTimeouts.
	Timeouts isr.Timeouts
	// SilenceTimeout is how long a connection to another broker may be silent before it counts as lost; see
	// stream.Options.
	SilenceTimeout time.Duration
	Logger         *slog.Logger
}

// Node is the replication state of one broker: its partitions, and what they share.
type Node struct {
	opts NodeOptions
	// config.BrokerEpoch is written once, before registered is set. No replica reads it earlier.
	config     isr.Config
	registered atomic.Bool // SetBrokerEpoch has been called

	transport *stream.Transport
	clock     *clock
	timers    *timers
	workers   workers
	repairs   *repairs

	isrShrinks, isrExpands                 atomic.Int64 // for Stats
	failureLog, corruptionLog, conflictLog logLimit     // rate limits for three kinds of log message

	mu         sync.RWMutex
	partitions map[election.PartitionID]*Partition // nil after Close
	// lastSubscription is the highest subscription number that a removed partition has used. A follower subscribes to its
	// leader to receive records, and numbers its subscriptions. A number must not repeat within a broker epoch. A partition can
	// be removed and opened again within that epoch, so each opened partition continues above this number.
	lastSubscription uint64
}

// NewNode returns a node without partitions. The caller must Close it.
func NewNode(o NodeOptions) *Node {
	o.Timeouts = cmp.Or(o.Timeouts, isr.DefaultTimeouts())
	o.Logger = cmp.Or(o.Logger, slog.Default())
	// A pause of the leader's process must not make a follower look slow. In package isr, a follower stops counting as keeping
	// up when its lag reaches half of the slow-follower time-out. The clock therefore counts any pause as at most a quarter of
	// the time-out, which stays well below that lag.
	maxCountedPause := o.Timeouts.SlowFollowerTimeout / 4
	n := &Node{
		opts:       o,
		config:     isr.Config{Broker: o.ID, BrokerEpoch: isr.NoBrokerEpoch, Cluster: o.Cluster, Timeouts: o.Timeouts},
		clock:      newClock(maxCountedPause),
		workers:    workers{queues: map[*segment.Dir]*workQueue{}},
		repairs:    newRepairs(o.Memory.Repairs),
		partitions: map[election.PartitionID]*Partition{},
	}
	n.timers = startTimers(n.clock)
	n.transport = stream.New(stream.Options{
		ID: o.ID, Broker: streamBroker{n}, Dial: o.Dial, Compression: o.Compression, Memory: o.Memory.Streams, Logger: o.Logger,
		SilenceTimeout: o.SilenceTimeout,
	})
	return n
}

// SetBrokerEpoch tells the node the epoch of this process's registration. It must be called once. Partitions ignore
// Update until then, so the caller must update all of them when the metadata shows the registration.
func (n *Node) SetBrokerEpoch(epoch isr.BrokerEpoch) {
	if n.registered.Load() {
		panic(fmt.Sprintf("broker epoch %d was set after broker epoch %d", epoch, n.config.BrokerEpoch))
	}
	n.config.BrokerEpoch = epoch
	n.registered.Store(true)
}

// StandingChanged must be called after each change of NodeOptions.Cluster's Standing, which is the state of the broker's
// lease. Leaders then suspend or resume their service. It does no I/O.
func (n *Node) StandingChanged() {
	for _, p := range n.allPartitions() {
		p.tick()
	}
}

// Accept takes over a connection that another broker has opened for replication. It does not block.
func (n *Node) Accept(c *peer.Conn) {
	if c.Purpose == peer.Repair { // requests for batches to repair a log (copies.go), not the replication stream
		go n.serveCopies(c)
	} else {
		n.transport.Accept(c)
	}
}

// Open creates or recovers the log of a partition in dir, which may involve scanning the end of the log. The partition
// is inactive until Update. If the node has a partition with the same ID, Open stops that one.
func (n *Node) Open(dir *segment.Dir, topic string, topicID [16]byte, index int32, cfg segment.LogConfig) (*Partition, error) {
	p := &Partition{Topic: topic, TopicID: topicID, Index: index, node: n}
	l, err := p.openLog(dir, cfg)
	if err != nil {
		return nil, err
	}
	if earlier := n.lookup(p.ID()); earlier != nil {
		earlier.Stop()
	}
	// n.lastSubscription must be read after Stop, which raises it to the earlier partition's highest number.
	n.mu.RLock()
	lastSubscription := n.lastSubscription
	n.mu.RUnlock()
	p.start(l, lastSubscription)

	n.mu.Lock()
	defer n.mu.Unlock()
	if n.partitions == nil { // the node is closed
		return nil, fmt.Errorf("open partition %s: %w", p, segment.ErrClosed)
	}
	n.partitions[p.ID()] = p
	return p, nil
}

func (n *Node) lookup(id election.PartitionID) *Partition {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.partitions[id]
}

func (n *Node) allPartitions() []*Partition {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return slices.AppendSeq(make([]*Partition, 0, len(n.partitions)), maps.Values(n.partitions))
}

// remove forgets a partition that has stopped, and raises n.lastSubscription to the number of the partition's newest subscription.
func (n *Node) remove(p *Partition, newestSubscription uint64) {
	n.timers.cancel(p)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastSubscription = max(n.lastSubscription, newestSubscription)
	if n.partitions[p.ID()] == p { // otherwise a newer partition has the ID, or p is already removed
		delete(n.partitions, p.ID())
	}
}

// Close stops all partitions and closes the connections to other brokers. Waiting appends fail with isr.ErrNotLeader.
// The logs stay open until their log dirs are closed, which also ends any truncation in progress. A second call does
// nothing.
func (n *Node) Close() {
	n.mu.Lock()
	partitions := n.partitions
	n.partitions = nil
	n.mu.Unlock()
	if partitions == nil {
		return
	}
	for _, p := range partitions {
		p.Stop()
	}
	n.repairs.cancel() // ends repairs, restores and the other requests to brokers or to the remote store
	n.transport.Close()
	n.timers.close()
}
