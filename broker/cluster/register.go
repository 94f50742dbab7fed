package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// duplicateSessions is for how many session timeouts a broker waits for its predecessor to be fenced. A new controller
// gives every broker a full session, so one would not do.
const duplicateSessions = 3

// Register registers this process as a broker and returns its epoch. Store.Image then has the registration.
// Call it once, after Client.CatchUp and before any log is written. incarnation must be unique to this process.
// damaged lists the partitions whose logs may lack records that were once on disk.
func (l *Lifecycle) Register(ctx context.Context, incarnation meta.ID, info meta.BrokerInfo, damaged []election.PartitionID) (isr.BrokerEpoch, error) {
	c := l.client
	ctx, cancel := c.whileStarting(ctx)
	defer cancel(nil)
	req := registerRequest{
		Registration: newRegistration(election.Registration{ID: c.opts.NodeID, Incarnation: incarnation, Damaged: damaged}),
		Info:         newBrokerInfo(withListenerFirst(info, c.opts.Transport.Config().InterBrokerListener)),
	}
	for _, d := range l.opts.Dirs {
		id, ok := meta.ParseID(d.ID())
		if !ok || id.IsReserved() {
			return isr.NoBrokerEpoch, fmt.Errorf("log dir %s has the invalid directory.id %q in meta.properties; "+
				"if other nodes have copies of the partitions, empty the log dir", d.Path(), d.ID())
		}
		req.Registration.LogDirs = append(req.Registration.LogDirs, id)
	}
	epoch, err := l.register(ctx, req)
	if err != nil {
		return isr.NoBrokerEpoch, err
	}
	for _, d := range l.opts.Dirs {
		d.SetBrokerEpoch(int64(epoch))
	}
	c.brokerEpoch = epoch
	close(c.registered)
	return epoch, nil
}

// register repeats the request until the broker's previous registration is out of the way.
func (l *Lifecycle) register(ctx context.Context, template registerRequest) (isr.BrokerEpoch, error) {
	c := l.client
	var duplicateSince time.Time
	for {
		req := template // an abandoned direct call may still read the previous copy
		req.Registration.Replaces, req.Registration.CleanShutdownEpoch = isr.NoBrokerEpoch, isr.NoBrokerEpoch
		if previous, ok := c.opts.Store.Image().Broker(c.opts.NodeID); ok {
			req.Registration.Replaces, req.Registration.CleanShutdownEpoch = previous.Epoch, l.cleanShutdownEpoch(previous)
		}
		r, err := c.callAndAwait(ctx, &req, c.opts.Store.AwaitApplied)
		switch {
		case errors.Is(err, election.ErrStaleBrokerEpoch):
			if err := c.catchUp(ctx); err != nil {
				return isr.NoBrokerEpoch, err
			}
			continue
		case !errors.Is(err, election.ErrDuplicateBrokerRegistration):
			return r.BrokerEpoch, err
		case duplicateSince.IsZero():
			duplicateSince = time.Now()
			c.log.Info("waiting for the session of the previous broker with this node.id to expire")
		case time.Since(duplicateSince) > duplicateSessions*c.opts.Transport.Config().SessionTimeout:
			return isr.NoBrokerEpoch, fmt.Errorf("register broker %d: %w; give each node its own node.id, or stop the other one", c.opts.NodeID, err)
		}
		wait.Sleep(ctx.Done(), c.opts.Transport.Config().HeartbeatInterval)
	}
}

// cleanShutdownEpoch returns the previous registration's epoch if that process closed its log dirs cleanly (KIP-966).
// Dirs that it did not have, or had reported as failed, hold no replica that the controller relies on.
func (l *Lifecycle) cleanShutdownEpoch(previous meta.Node) isr.BrokerEpoch {
	clean := isr.NoBrokerEpoch
	for _, d := range l.opts.Dirs {
		if id, _ := meta.ParseID(d.ID()); len(previous.LogDirs) > 0 && !slices.Contains(previous.LogDirs, id) {
			continue
		}
		if isr.BrokerEpoch(d.CleanShutdownEpoch()) != previous.Epoch {
			return isr.NoBrokerEpoch
		}
		clean = previous.Epoch
	}
	return clean
}

// withListenerFirst moves the named listener to the front of the end points, where DialBroker looks for it.
func withListenerFirst(info meta.BrokerInfo, name string) meta.BrokerInfo {
	if i := slices.IndexFunc(info.EndPoints, func(e meta.BrokerEndPoint) bool { return e.Name == name }); i > 0 {
		info.EndPoints = slices.Concat(info.EndPoints[i:i+1], info.EndPoints[:i], info.EndPoints[i+1:])
	}
	return info
}
