package replicationtest

import (
	"encoding/binary"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// node is a machine. It outlives its processes.
type node struct {
	*world
	id      isr.BrokerID
	disk    disk
	process *process // nil while the broker is down
	starts  uint64   // numbers the processes
	disks   uint64   // numbers the disks

	// lostIn is the number of the last process in or after which the node may have lost records, or 0.
	lostIn uint64
	// Flushes and metadata do not arrive before these times.
	diskStalledUntil, metadataStalledUntil time.Duration
	// Appends fail, and the node does not start, before these times.
	diskFullUntil, downUntil time.Duration
}

type disk struct {
	id                 election.UUID
	logs               []*memoryLog // by partition
	cleanShutdownEpoch isr.BrokerEpoch
	damaged            []election.PartitionID // until a registration has reported them
}

func (n *node) uuid(number uint64) (id election.UUID) {
	id[0] = byte(n.id)
	binary.BigEndian.PutUint64(id[8:], number)
	return id
}

func (n *node) replaceDisk() {
	n.disks++
	n.disk = disk{id: n.uuid(n.disks), cleanShutdownEpoch: isr.NoBrokerEpoch}
	for range n.partitions {
		n.disk.logs = append(n.disk.logs, &memoryLog{})
	}
}

// lossRegistered reports whether the controller has had the chance to learn of the node's last loss of records.
func (n *node) lossRegistered() bool {
	b, _ := n.controller.image.Broker(n.id)
	return n.lostIn == 0 || binary.BigEndian.Uint64(b.Incarnation[8:]) > n.lostIn
}

// deliver runs f in the node's process, if it has one.
func (n *node) deliver(f func(*process)) {
	if p := n.process; p != nil {
		p.do(func() { f(p) })
	}
}

func (n *node) start() {
	if n.process != nil || n.now < n.downUntil {
		return
	}
	n.starts++
	p := &process{
		node:     n,
		clock:    isr.Clock{MaxStep: 2 * heartbeatInterval},
		replicas: make([]*replica, n.partitions),
		registration: election.Registration{
			ID:                 n.id,
			Incarnation:        n.uuid(n.starts),
			LogDirs:            []election.UUID{n.disk.id},
			CleanShutdownEpoch: n.disk.cleanShutdownEpoch,
			Damaged:            n.disk.damaged,
		},
	}
	n.process, n.disk.cleanShutdownEpoch = p, isr.NoBrokerEpoch
	n.tracef("broker %d: starts", n.id)
	p.applyMetadata(int(n.upTo(int64(len(n.controller.log))))) // its own copy, which may be far behind
	p.heartbeat()
}

// kill ends the process as kill -9 does: the kernel closes its sockets.
func (n *node) kill() {
	if n.process != nil {
		n.tracef("broker %d: killed", n.id)
		n.crash(20 * ms)
		n.controller.refuseConnections(n.id)
	}
}

// powerOff ends the process in silence.
func (n *node) powerOff() {
	if n.process != nil {
		n.tracef("broker %d: loses power", n.id)
		n.crash(1000 * ms)
	}
}

// crash loses any number of the records that are not flushed.
func (n *node) crash(noticeWithin time.Duration) {
	for _, l := range n.disk.logs {
		l.loseFrom(l.durable + n.upTo(l.LogEndOffset()-l.durable))
	}
	if n.durability != isr.Flush {
		n.lostIn = n.starts
	}
	n.process = nil
	n.network.disconnectAll(n.id, noticeWithin)
}

// wipe replaces the disk of a node that is down.
func (n *node) wipe() {
	n.tracef("broker %d: gets an empty disk", n.id)
	n.replaceDisk()
	n.lostIn = n.starts
}

// process is one run of a broker.
type process struct {
	*node
	registration election.Registration
	config       *isr.Config // nil until the broker is registered
	clock        isr.Clock
	lease        *isr.Lease // nil until the broker is registered
	standing     isr.Standing
	links        [maxBrokers + 1]isr.Link
	wantShutdown bool
	failedDirs   []election.UUID

	image   Image
	applied int // entries of the metadata log

	replicas      []*replica // by partition; nil where the broker has none
	subscriptions uint64     // the highest number that a removed replica has used
	connections   [maxBrokers + 1]*connection

	paused  bool
	backlog []func() // the events of the pause
}

// do runs f now, or after the pause. It drops f if the process has ended.
func (p *process) do(f func()) {
	switch {
	case p.node.process != p:
	case p.paused:
		p.backlog = append(p.backlog, f)
	default:
		f()
	}
}

func (p *process) after(d time.Duration, f func()) { p.world.after(d, func() { p.do(f) }) }

// post is after for an event that the exhaustive check explores. See label.
func (p *process) post(kind string, from isr.BrokerID, data any, d time.Duration, f func()) {
	p.world.post(label{kind, from, p.id, p, data}, d, func() { p.do(f) })
}

func (p *process) runningTime() time.Duration { return p.clock.Advance(p.now) }

func (p *process) resume() {
	backlog := p.backlog
	p.paused, p.backlog = false, nil
	for _, f := range backlog {
		p.do(f)
	}
}

// Broker implements isr.Cluster.
func (p *process) Broker(id isr.BrokerID) (isr.BrokerEpoch, bool) {
	if b, ok := p.image.Broker(id); ok {
		return b.Epoch, b.Status == election.Active
	}
	return isr.NoBrokerEpoch, false
}

func (p *process) eachReplica(f func(*replica)) {
	for _, r := range p.replicas {
		if r != nil {
			f(r)
		}
	}
}

// heartbeat does the periodic work of a broker.
func (p *process) heartbeat() {
	p.after(heartbeatInterval, p.heartbeat)
	p.runningTime()
	p.fetchMetadata()
	if p.config == nil {
		p.register()
		return
	}
	p.reviewStanding()
	if p.random != nil {
		p.network.superviseConnections(p)
	}
	c, sent := &p.controller, p.now
	h := election.Heartbeat{
		ID: p.id, Epoch: p.config.BrokerEpoch, NextMetadataOffset: p.image.NextOffset(),
		WantShutdown: p.wantShutdown, FailedLogDirs: p.failedDirs, Condition: p.condition(),
	}
	c.request("heartbeat", p.id, h, func() election.Decision {
		status, d, err := c.active.Heartbeat(&c.image, p.now, h)
		if err == nil {
			version := c.image.NextOffset() + int64(len(d.Records)) - 1
			c.reply("", p, nil, func() { p.heartbeatAnswered(status, sent, version) })
		}
		return d
	})
	p.eachReplica(func(r *replica) {
		r.assignDirectory()
		r.repair()
		r.upload()
		r.cleanUp()
		if p.chance(0.2) {
			r.log.highWatermark = r.machine.HighWatermark()
		}
	})
}

func (p *process) heartbeatAnswered(status election.Status, sent time.Duration, version int64) {
	p.lease.Answered(p.now, sent, version, status == election.Fenced && p.isActive())
	p.reviewStanding()
	if status != election.Stopped {
		return
	}
	p.tracef("broker %d: exits", p.id)
	p.eachReplica(func(r *replica) { r.stop(isr.ErrNotLeader) })
	for _, l := range p.disk.logs {
		l.durable = l.LogEndOffset()
	}
	p.disk.cleanShutdownEpoch = p.config.BrokerEpoch
	p.node.process = nil
	p.network.disconnectAll(p.id, 20*ms)
	p.stats.CleanShutdowns++
}

func (p *process) register() {
	c, r := &p.controller, p.registration
	r.Replaces, _ = p.Broker(p.id)
	if p.hooks.registration != nil {
		p.hooks.registration(&r)
	}
	c.request("registration", p.id, r, func() election.Decision {
		epoch, d, err := c.active.Register(&c.image, p.now, r)
		if err == nil {
			c.reply("broker epoch", p, epoch, func() { p.registered(epoch) })
		}
		return d
	})
}

func (p *process) registered(epoch isr.BrokerEpoch) {
	if p.config != nil {
		return
	}
	p.config = &isr.Config{Broker: p.id, BrokerEpoch: epoch, Cluster: p, Timeouts: replicaTimeouts}
	p.disk.damaged, p.lease = nil, isr.NewLease(p.now, controllerTimeouts.Lease())
	p.lease.Applied(p.image.NextOffset() - 1)
	p.probe()
	p.assignReplicas()
	p.eachReplica((*replica).update)
}

// fetchMetadata lets the entries that are committed now arrive a little later.
func (p *process) fetchMetadata() {
	if n := len(p.controller.log); n > p.applied && p.now >= p.metadataStalledUntil {
		p.controller.reply("metadata", p, func() bool { return n == len(p.controller.log) }, func() { p.applyMetadata(n) })
	}
}

// applyMetadata applies the first n entries. The replicas see only some of the images in between.
func (p *process) applyMetadata(n int) {
	for p.applied < n {
		p.controller.log[p.applied].applyTo(&p.image)
		if p.applied++; p.applied == n || p.chance(0.5) {
			p.assignReplicas()
			p.eachReplica((*replica).update)
		}
	}
	if p.lease != nil {
		p.lease.Applied(p.image.NextOffset() - 1)
		p.reviewStanding()
	}
}

func (p *process) answerLogQuery(q election.LogQuery) {
	r := p.replicas[q.Partition.Index]
	if r == nil || len(p.failedDirs) > 0 || r.machine.LeaderEpoch() < q.LeaderEpoch {
		return
	}
	c := &p.controller
	report := election.LogReport{LogQuery: q, BrokerEpoch: p.config.BrokerEpoch, Summary: r.machine.Summary(q.LeaderEpoch)}
	r.tracef("reports last epoch %d, end offset %d, high watermark %d", report.LastEpoch, report.EndOffset, report.HighWatermark)
	c.request("log report", p.id, report, func() election.Decision { return c.active.LogReported(&c.image, p.now, report) })
}

func (p *process) receive(k packet) {
	if r := p.replicas[k.partition]; r != nil {
		r.receive(k)
	}
}

// connectionLost tells the replicas about the end of c, if that is the process's connection to peer.
func (p *process) connectionLost(peer isr.BrokerID, c *connection) {
	if c != nil && p.connections[peer] == c {
		p.connections[peer] = nil
		p.eachReplica(func(r *replica) { r.act(r.machine.StreamLost(nil, p.runningTime(), peer)) })
	}
}

// failDisk takes the log dir offline until the next start. The process runs on.
func (p *process) failDisk() {
	p.tracef("broker %d: log dir fails", p.id)
	p.failedDirs, p.lostIn = p.registration.LogDirs, p.starts
	p.eachReplica(func(r *replica) { r.stop(errDisk) })
}
