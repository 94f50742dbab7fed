package controller

import (
	"context"
	"errors"
	"time"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/quorum"
)

const (
	// maxTickInterval bounds how late an expired session is noticed.
	maxTickInterval = 100 * time.Millisecond
	// maxLeadersRestored is Kafka's limit on the preferred leaders that one commit restores.
	maxLeadersRestored = 1000
	// maxLeadersMoved bounds one commit of the leaderships that move because of a fault or of maintenance.
	maxLeadersMoved = 10_000
)

// term is the state of the active controller. It ends with the quorum's epoch, or when a commit leaves the
// election.Controller out of step with the metadata.
type term struct {
	epoch    quorum.Epoch
	election *election.Controller
	ctx      context.Context // ends with the term
	cancel   context.CancelFunc

	nextTick, nextRebalance, nextTokenCheck time.Duration
	changedAt                               time.Duration // of the last commit that changed something
	checkedInitialUsers                     bool
}

func tickInterval(im *meta.Image) time.Duration {
	return max(time.Millisecond, min(maxTickInterval, im.Config.Cluster.SessionTimeout/8))
}

// untilTick returns how long run may sleep. While nothing happens, the ticks are on the grid. deciding must be held.
func (c *Controller) untilTick() time.Duration {
	im, t, now := c.store.Image(), c.term, c.now()
	session := im.Config.Cluster.SessionTimeout
	if t != nil && session >= 4*wait.GridInterval && now-t.changedAt >= 2*maxTickInterval && t.election.Steady(im.ElectionState(), now) {
		return wait.UntilTick(wait.GridInterval)
	}
	return tickInterval(im)
}

// run starts and ends the terms, and keeps time while there is one.
func (c *Controller) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		leadership, changed := c.store.Leadership()
		closed := c.ctx.Err() != nil
		c.deciding.Lock()
		_, _ = c.currentTerm() // a failure has been logged, and the next tick tries again
		pause := c.untilTick()
		c.deciding.Unlock()
		if closed {
			return
		}
		var tick <-chan time.Time
		if leadership.Active {
			timer.Reset(pause)
			tick = timer.C
		}
		select {
		case <-tick:
		case <-c.unsteady:
		case <-changed:
		case <-c.ctx.Done():
		}
	}
}

// decide makes one decision and commits it. If build returns an error, nothing is written.
func (c *Controller) decide(what string, build func(d *draft) error) error {
	c.deciding.Lock()
	defer c.deciding.Unlock()
	defer wait.Wake(c.unsteady)
	t, err := c.currentTerm()
	if errors.Is(err, meta.ErrUncertain) && !isOnlyVoter(c.store.Image()) {
		return meta.ErrNotController // the uncertain commit was not the caller's, and another voter will take over
	}
	if err != nil {
		return err
	}
	return c.commitIn(t, what, build)
}

// currentTerm returns the term, which it starts if necessary, after doing the work that is due. Every request passes
// here, so a queue of requests cannot delay the fencing of a broker by more than one commit.
func (c *Controller) currentTerm() (*term, error) {
	l, _ := c.store.Leadership()
	active := l.Active && c.ctx.Err() == nil
	if c.term != nil && (!active || c.term.epoch != l.Epoch) {
		c.endTerm()
	}
	if !active {
		c.heartbeats.takeRefusals() // they would be out of date in this node's next term
		return nil, meta.ErrNotController
	}
	if c.term == nil {
		if err := c.startTerm(l.Epoch); err != nil {
			return nil, err
		}
	}
	t := c.term
	if err := c.updateSessions(t); err != nil {
		return nil, err
	}
	if c.now() >= t.nextTick {
		if err := c.tick(t); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (c *Controller) startTerm(epoch quorum.Epoch) error {
	t := &term{epoch: epoch}
	t.ctx, t.cancel = context.WithCancel(c.ctx)
	c.term = t
	voters := c.store.Quorum().Status().Voters
	err := c.commitIn(t, "activate the controller", func(d *draft) error {
		cluster := d.im.Config.Cluster
		t.nextRebalance = d.now + cluster.LeaderImbalanceCheckInterval
		d.raiseToBaseLevel()
		if d.im.Features[meta.MetadataVersion] == 0 {
			d.add(&meta.FeatureLevelRecord{Name: meta.MetadataVersion, Level: meta.MetadataLevel})
			if !d.im.IsSingleNode() {
				d.add(&meta.FeatureLevelRecord{Name: meta.LevelFeature, Level: c.opts.FeatureLevel})
			}
			c.addFormattedUsers(d)
		}
		timeouts := election.DefaultTimeouts()
		timeouts.Session = cluster.SessionTimeout
		var resumed election.Decision
		t.election, resumed = election.New(d.state, d.now, timeouts)
		for _, v := range voters {
			t.election.Backdate(isr.BrokerID(v.NodeID), d.now, max(v.SinceHeard, 0)) // negative if it is unknown
		}
		d.apply(resumed)
		return d.completeDefaults()
	})
	if err != nil {
		c.endTerm()
		return err
	}
	im := c.store.Image()
	c.log.Log(c.ctx, routineLevel(im), "this node is the active controller", "epoch", epoch, "brokers", len(im.Brokers))
	for _, node := range im.NodeIDs() {
		c.warnOfIgnoredSettings(im, node)
	}
	return nil
}

func (c *Controller) endTerm() {
	if c.term != nil {
		c.term.cancel()
		c.term = nil
		c.heartbeats.forgetTerm()
	}
}

// updateSessions tells the election.Controller about the heartbeats that were answered without it, and then about the
// refused connections, which may fence brokers.
func (c *Controller) updateSessions(t *term) error {
	im, now := c.store.Image(), c.now()
	state := im.ElectionState()
	c.heartbeats.eachRenewal(now, func(h election.Heartbeat, at time.Duration) { t.election.Renew(state, at, h) })
	for _, broker := range c.heartbeats.takeRefusals() {
		err := c.commitIn(t, "fence a broker", func(d *draft) error {
			d.apply(t.election.ConnectionRefused(d.state, d.now, broker.ID, broker.Epoch))
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// tick expires sessions, continues elections, and moves leaders to fitter replicas and back to preferred
// ones. It also maintains users and delegation tokens.
func (c *Controller) tick(t *term) error {
	im := c.store.Image()
	// The pause counts from the end, or a slow tick would precede every request. It is half the interval, so that a
	// request just before the timer does not double that.
	defer func() { t.nextTick = c.now() + tickInterval(im)/2 }()
	err := c.commitIn(t, "fence brokers", func(d *draft) error {
		// If the only broker runs in this process, no other could take over. A registration that an earlier process left
		// must still expire, unless RegisterBroker can replace it at once.
		self, registered := d.im.Broker(d.im.NodeID)
		if registered && len(d.im.Brokers) == 1 && (c.ownBrokerSeen.Load() || d.im.IsSingleNode()) {
			t.election.Renew(d.state, d.now, election.Heartbeat{ID: self.ID, Epoch: self.Epoch})
		}
		t.election.HasOwnBroker = c.ownBrokerSeen.Load()
		d.apply(t.election.Tick(d.state, d.now))
		return nil
	})
	if err != nil {
		return err
	}
	err = c.commitIn(t, "move leaders to fitter replicas", func(d *draft) error {
		d.apply(t.election.MoveLeaders(d.state, d.now, maxLeadersMoved))
		return nil
	})
	if err != nil {
		return err
	}
	if err := c.storeInitialUsers(t); err != nil {
		return err
	}
	if err := c.removeExpiredTokens(t); err != nil {
		return err
	}
	if !im.Config.Cluster.AutoLeaderRebalance || len(im.Brokers) < 2 || c.now() < t.nextRebalance {
		return nil
	}
	return c.commitIn(t, "restore preferred leaders", func(d *draft) error {
		d.apply(t.election.RestorePreferredLeaders(d.state, d.now, maxLeadersRestored))
		if len(d.changes) < maxLeadersRestored { // otherwise the next tick continues
			t.nextRebalance = d.now + im.Config.Cluster.LeaderImbalanceCheckInterval
		}
		return nil
	})
}

// commitIn commits the draft that build fills, and then logs it and queues its queries.
func (c *Controller) commitIn(t *term, what string, build func(d *draft) error) error {
	var d *draft
	var refused error
	err := c.store.CommitIn(t.epoch, func(im *meta.Image) ([]meta.Change, error) {
		defer c.watchStall(what)()
		d = newDraft(t, im, c.now())
		refused = build(d)
		d.clearThrottles()
		return d.changes, refused
	})
	if err == nil {
		c.failing = c.failing && len(d.changes) == 0
		if len(d.changes) > 0 {
			t.changedAt = c.now()
		}
		c.heartbeats.addQueries(d.decision.Queries)
		c.logChanges(d.base, d.changes)
		c.recordDecision(d.base, d.decision.Records)
		c.logBlocked(d.decision.Blocked)
		return nil
	}
	if errors.Is(err, meta.ErrUncertain) || d != nil && len(d.decision.Records) > 0 {
		c.endTerm()
	}
	// A client is told about its own rejected change, but nobody would hear of a rejected election.
	clientsFault := refused != nil || errors.Is(err, meta.ErrRejected) && d != nil && len(d.decision.Records) == 0
	switch {
	case errors.Is(err, quorum.ErrUnknownOutcome) && c.store.Quorum().Err() == nil && d != nil:
		// If the next controller commits the change, this is its only log line. The records do not hold the reasons.
		s := summarize(d.decision.Records)
		c.log.Info("controller was deposed during a metadata change, which may still take effect",
			"change", what, "partitions", s.changed, "reasons", s.reasons)
	case !clientsFault && !errors.Is(err, meta.ErrNotController) && !c.failing:
		c.failing = true
		c.log.Error("failed to commit a metadata change; further failures are not logged until a commit succeeds", "change", what, "err", err)
	}
	return err
}
