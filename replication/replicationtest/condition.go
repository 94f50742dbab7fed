package replicationtest

import (
	"millrace/replication/election"
	"millrace/replication/isr"
)

// stallTimeout is how long a flush may take before the log dir is reported as unwritable.
const stallTimeout = 1000 * ms

// logOnNode is a log whose disk counts as slow during a stall, and for stallTimeout afterwards.
type logOnNode struct {
	isr.Log
	node *node
}

func (l logOnNode) Disk() isr.Disk {
	return isr.Disk{Slow: l.node.diskStalledUntil > 0 && l.node.now < l.node.diskStalledUntil+stallTimeout}
}

// Standing implements isr.Cluster.
func (p *process) Standing() isr.Standing { return p.standing }

func (p *process) InSession() bool {
	return p.standing == isr.Current && (p.lease == nil || p.now < p.lease.Renewed()+controllerTimeouts.Session)
}

// reviewStanding tells the replicas about a change of the standing.
func (p *process) reviewStanding() {
	if p.lease == nil {
		return
	}
	standing := p.lease.Standing(p.now)
	if p.hooks.standing != nil {
		p.hooks.standing(&standing)
	}
	if standing != p.standing {
		p.tracef("broker %d: metadata is %v", p.id, standing)
		p.standing = standing
		p.eachReplica(func(r *replica) { r.act(r.machine.Tick(nil, r.runningTime())) })
	}
}

func (p *process) isActive() bool {
	epoch, active := p.Broker(p.id)
	return active && epoch == p.config.BrokerEpoch
}

// probe ends one interval of probes. An answer arrives at once if both directions work.
func (p *process) probe() {
	p.after(controllerTimeouts.Session/isr.ProbesPerSession, p.probe)
	others, unreachable := 0, 0
	for b := range p.image.Brokers() {
		if b.ID == p.id || b.Status != election.Active {
			p.links[b.ID] = isr.Link{}
			continue
		}
		other := p.world.node(b.ID).process
		answered := other != nil && !other.paused && p.network.connected(p.id, b.ID)
		if answered {
			self, _ := other.image.Broker(p.id)
			p.lease.Heard(other.image.NextOffset()-1, self.Status == election.Fenced && p.isActive())
		}
		p.links[b.ID].Tick(answered)
		others++
		if p.links[b.ID].Cut() {
			unreachable++
		}
	}
	p.lease.SetUnreachable(unreachable, others)
	p.reviewStanding()
}

// condition returns what the broker reports about itself.
func (p *process) condition() election.Condition {
	c := election.Condition{MetadataLag: p.lease.MetadataLag(p.now)}
	for id := range p.links {
		if p.links[id].Cut() {
			c.Unreachable = append(c.Unreachable, isr.BrokerID(id))
		}
	}
	stalled := p.now < p.diskFullUntil
	p.eachReplica(func(r *replica) {
		stalled = stalled || r.flushing && p.now < p.diskStalledUntil && p.now-r.flushBegan > stallTimeout
	})
	if stalled {
		c.UnwritableDirs = p.registration.LogDirs
	}
	if p.hooks.condition != nil {
		p.hooks.condition(&c)
	}
	return c
}
