package replicationtest

import (
	"fmt"
	"strings"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// entry is one atomic commit to the metadata log.
type entry struct {
	partition *election.Partition // if not nil, created or reconfigured before the records apply
	records   []election.Record
}

func (e entry) applyTo(im *Image) {
	if e.partition != nil {
		im.SetPartition(*e.partition)
	}
	for _, r := range e.records {
		im.Apply(r)
	}
}

// controller is an idealised metadata quorum: a decision is committed at once and never lost. The active controller
// can be absent for a while, and its successor knows only the log.
type controller struct {
	world  *world
	active *election.Controller // nil during a failover
	log    []entry
	image  Image
}

func (c *controller) start() {
	var d election.Decision
	c.active, d = election.New(&c.image, c.world.now, controllerTimeouts)
	c.carryOut(d)
}

func (c *controller) tick() {
	if c.active != nil {
		c.carryOut(c.active.Tick(&c.image, c.world.now))
		c.carryOut(c.active.MoveLeaders(&c.image, c.world.now, c.world.partitions))
	}
	c.world.after(heartbeatInterval, c.tick)
}

// request sends a request from a broker. handle runs if it arrives while there is an active controller.
// kind and data are those of a label.
func (c *controller) request(kind string, from isr.BrokerID, data any, handle func() election.Decision) {
	c.world.network.datagram(label{kind, from, controllerID, nil, data}, func() {
		if c.active != nil {
			c.carryOut(handle())
		}
	})
}

// reply sends a message to a process.
func (c *controller) reply(kind string, to *process, data any, handle func()) {
	c.world.network.datagram(label{kind, controllerID, to.id, to, data}, func() { to.do(handle) })
}

func (c *controller) carryOut(d election.Decision) {
	for i, r := range d.Records {
		if change, ok := r.(election.PartitionChange); ok && c.world.hooks.record != nil {
			c.world.hooks.record(&change)
			d.Records[i] = change
		}
	}
	for _, id := range d.Blocked {
		c.world.stats.BlockedElections++
		c.world.tracef("controller: p%d waits: %s", id.Index, election.WhyLeaderless(&c.image, c.world.partition(int(id.Index))))
	}
	if len(d.Records) > 0 {
		c.append(entry{records: d.Records})
	}
	for _, q := range d.Queries {
		if p := c.world.node(q.Broker).process; p != nil {
			c.reply("log query", p, q, func() { p.answerLogQuery(q) })
		}
	}
}

func (c *controller) append(e entry) {
	e.applyTo(&c.image)
	c.publish(e)
}

// publish adds an entry that is already in the image to the log.
func (c *controller) publish(e entry) {
	c.log = append(c.log, e)
	for _, r := range e.records {
		c.observe(r)
	}
	for i := range c.world.partitions {
		c.world.checkCandidates(i)
	}
	for _, n := range c.world.nodes {
		if n.process != nil {
			n.process.fetchMetadata()
		}
	}
}

// setMinISR commits a new min.insync.replicas together with its consequences.
func (c *controller) setMinISR(index, minISR int) {
	p := c.world.partition(index)
	p.MinISR = minISR
	c.image.SetPartition(p)
	d := c.active.ConfigChanged(&c.image, c.world.now, p.ID)
	entry{records: d.Records}.applyTo(&c.image)
	c.publish(entry{&p, d.Records})
	c.carryOut(election.Decision{Queries: d.Queries})
}

// refuseConnections tells the controller that a broker's port is closed.
func (c *controller) refuseConnections(id isr.BrokerID) {
	b, _ := c.image.Broker(id)
	for range 2 {
		c.request("refused connection", id, b.Epoch, func() election.Decision {
			return c.active.ConnectionRefused(&c.image, c.world.now, id, b.Epoch)
		})
	}
}

// observe counts and traces a record.
func (c *controller) observe(r election.Record) {
	w := c.world
	switch r := r.(type) {
	case election.RegisterBroker:
		w.tracef("controller: broker %d registered", r.ID)
	case election.BrokerChange:
		w.tracef("controller: broker %d is %v (%s)", r.ID, r.Status, r.Reason)
	case election.PartitionChange:
		p := w.partition(int(r.ID.Index))
		w.checkAssignment(p, r)
		if r.Reassigned && strings.Contains(r.Reason, "cancelled") {
			w.stats.CancelledReassignments++
		} else if r.Reassigned {
			w.stats.Reassignments++
		}
		switch {
		case r.Unclean:
			w.stats.UncleanElections++
			w.histories[r.ID.Index].void(p.LeaderEpoch)
		case r.Leader >= 0 && strings.Contains(r.Reason, "eligible"):
			w.stats.ELRElections++
		case r.Leader >= 0 && (strings.Contains(r.Reason, "reach") || strings.Contains(r.Reason, "link")):
			w.stats.MovesForLinks++
		case r.Leader >= 0:
			w.stats.Elections++
		case strings.Contains(r.Reason, "refused"):
			w.stats.RefusedProposals++
		}
		if w.trace != nil {
			w.tracef("controller: %s (%s)", describePartition(p), r.Reason)
		}
	}
}

func describePartition(p election.Partition) string {
	leader := "none"
	if p.Leader != isr.NoLeader {
		leader = fmt.Sprint(p.Leader)
	}
	text := fmt.Sprintf("p%d leader=%s epoch=%d isr=%v elr=%v", p.ID.Index, leader, p.LeaderEpoch, p.ISR, p.ELR)
	if len(p.Unverified) > 0 {
		text += fmt.Sprintf(" unverified=%v", p.Unverified)
	}
	if p.Reassigning() {
		text += fmt.Sprintf(" replicas=%v adding=%v removing=%v", p.Replicas, p.Adding, p.Removing)
	}
	return text
}
