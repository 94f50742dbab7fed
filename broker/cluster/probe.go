package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"millrace/broker/base/metrics/condition"
	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// Every broker probes every other active broker, and reports in its heartbeats which do not answer (isr.Link). An answer
// also says how new the other broker's metadata is, which a broker that has lost the controller
// can learn in no other way.
//
//	probe   0(1)
//	answer  version of the metadata(8) the prober is fenced in it(1)
//
// The first probe of a connection and its answer are padded with zeros to paddedProbeBytes, because a network with
// mismatched MTUs drops only large packets.

const (
	probeAnswerBytes = 9
	paddedProbeBytes = 9000 // fills a jumbo frame
	// probesPerConnection makes the prober notice a broker that keeps its connections but accepts no new ones.
	probesPerConnection = 10
)

// probedBroker is one run of another broker.
type probedBroker struct {
	link     isr.Link // owned by probeBrokers
	due      chan struct{}
	answered atomic.Bool
	cancel   context.CancelFunc
}

// Unreachable returns the active brokers that do not answer this broker, in ascending order. The caller must not modify
// the slice.
func (c *Client) Unreachable() []int32 {
	if ids := c.unreachable.Load(); ids != nil {
		return *ids
	}
	return nil
}

// probeBrokers runs until Close. It sleeps while there is no other active broker.
func (l *Lifecycle) probeBrokers() {
	c := l.client
	interval := c.opts.Transport.Config().SessionTimeout / isr.ProbesPerSession
	probed := map[isr.Member]*probedBroker{}
	for l.ctx.Err() == nil {
		im := c.opts.Store.Image()
		active := map[isr.Member]bool{}
		for _, n := range im.Brokers {
			if n.ID != c.opts.NodeID && n.Status == election.Active {
				active[isr.Member{ID: n.ID, Epoch: n.Epoch}] = true
			}
		}
		l.updateProbes(probed, active, interval)
		if len(probed) == 0 {
			if c.opts.Store.AwaitApplied(l.ctx, im.Version+1) != nil {
				return
			}
			continue
		}
		wait.Sleep(l.ctx.Done(), wait.UntilTick(interval))
	}
}

// updateProbes ends one interval and begins the next.
func (l *Lifecycle) updateProbes(probed map[isr.Member]*probedBroker, active map[isr.Member]bool, interval time.Duration) {
	c := l.client
	var unreachable, changed []int32
	for m, p := range probed {
		if !active[m] {
			p.cancel()
			delete(probed, m)
			continue
		}
		wasCut := p.link.Cut()
		p.link.Tick(p.answered.Swap(false))
		wait.Wake(p.due)
		if p.link.Cut() {
			unreachable = append(unreachable, m.ID)
		}
		if p.link.Cut() && !wasCut {
			c.log.Warn("cannot reach another broker; check the network between the two", "broker", m.ID)
		} else if wasCut && !p.link.Cut() {
			c.log.Info("another broker can be reached again", "broker", m.ID)
		}
		if p.link.Cut() != wasCut {
			changed = append(changed, m.ID)
		}
	}
	for m := range active {
		if probed[m] == nil {
			ctx, cancel := context.WithCancel(l.ctx)
			p := &probedBroker{due: make(chan struct{}, 1), cancel: cancel}
			probed[m] = p
			l.workers.Go(func() { l.probe(ctx, m.ID, p, interval) })
		}
	}
	slices.Sort(unreachable)
	c.unreachable.Store(&unreachable)
	for _, id := range changed { // only now, so that the next connection takes the new route
		if l.opts.OnLinkChange != nil {
			l.opts.OnLinkChange(id)
		}
	}
	c.lease.update(func(s *isr.Lease, _ time.Duration) { s.SetUnreachable(len(unreachable), len(active)) })
}

// probe sends a probe at the start and whenever one is due, until ctx ends.
func (l *Lifecycle) probe(ctx context.Context, broker int32, p *probedBroker, interval time.Duration) {
	for {
		dialing, cancel := context.WithTimeout(ctx, 2*isr.MissesToCut*interval)
		conn, err := l.client.DialBroker(dialing, broker, peer.Probe)
		cancel()
		if err == nil {
			l.probeOn(ctx, conn, p, isr.MissesToCut*interval)
		}
		if !wait.Receive(ctx.Done(), p.due) {
			return
		}
	}
}

// probeOn sends up to probesPerConnection probes, and closes conn.
func (l *Lifecycle) probeOn(ctx context.Context, conn *peer.Conn, p *probedBroker, timeout time.Duration) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	probe, answer := make([]byte, paddedProbeBytes), make([]byte, paddedProbeBytes)
	for left := probesPerConnection; ; left-- {
		_ = conn.SetDeadline(time.Now().Add(timeout)) // it fails only if conn is closed, and so does the write
		if _, err := conn.Write(probe); err != nil {
			return
		}
		if _, err := io.ReadFull(conn, answer); err != nil {
			return
		}
		probe, answer = probe[:1], answer[:probeAnswerBytes]
		p.answered.Store(true)
		version, fenced := int64(binary.BigEndian.Uint64(answer)), answer[8] != 0 && l.isActive()
		l.client.lease.update(func(s *isr.Lease, _ time.Duration) { s.Heard(version, fenced) })
		if left == 1 {
			return
		}
		if !wait.Receive(ctx.Done(), p.due) {
			return
		}
	}
}

// AnswerProbes serves a connection of a registered broker with the purpose peer.Probe, and closes it.
func (c *Client) AnswerProbes(conn *peer.Conn) {
	defer conn.Close()
	defer context.AfterFunc(c.ctx, func() { conn.Close() })()
	if old, found := c.probers.Swap(conn.Remote.NodeID, conn); found {
		old.(*peer.Conn).Close()
	}
	probe, answer := make([]byte, paddedProbeBytes), make([]byte, paddedProbeBytes)
	for range probesPerConnection {
		if _, err := io.ReadFull(conn, probe); err != nil {
			return
		}
		im := c.opts.Store.Image()
		binary.BigEndian.PutUint64(answer[:], uint64(im.Version))
		answer[8] = 0
		if n, ok := im.Broker(conn.Remote.NodeID); ok && n.Status == election.Fenced {
			answer[8] = 1
		}
		if _, err := conn.Write(answer); err != nil {
			return
		}
		probe, answer = probe[:1], answer[:probeAnswerBytes]
	}
}

// CheckLinks finds the active brokers that this broker cannot reach.
func (l *Lifecycle) CheckLinks(list *condition.List) {
	for _, id := range l.client.Unreachable() {
		list.Add(condition.New(condition.Problem, condition.BrokerUnreachable,
			"broker %d cannot be reached from here; check the network, and its inter-broker listener", id).About(fmt.Sprint(id)).IfLasting())
	}
}
