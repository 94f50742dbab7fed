package quorum

import (
	"time"

	"millrace/net/wait"
)

// pace is how often a Core needs to be woken.
type pace uint8

const (
	paceStopped pace = iota // not at all; see Core.idle
	paceGrid                // every wait.GridInterval, together with the process's other timers; see Core.steady
	paceTick                // at every tick
)

const (
	// gridTicks is wait.GridInterval, rounded up.
	gridTicks = ticks((wait.GridInterval + TickInterval - 1) / TickInterval)
	// maxLateness is how late a wake-up may be before the process counts as paused or overloaded.
	maxLateness = heartbeatTicks * TickInterval
	// recoveryTime is how long the pace stays at paceTick after that, so that heartbeats have their full margin.
	recoveryTime = time.Second
)

// clock decides when a Core is woken, and gives it the ticks that are due. The ticks themselves are not on the grid: voters
// that tick at the same instants would often split the vote.
type clock struct {
	pace     pace
	tickedAt time.Time // when the last tick was due
	wakeAt   time.Time // zero if no wake-up is planned
	lateAt   time.Time // of the last wake-up that was late
}

// plan chooses the pace after an event. It reports whether wakeAt has to be given to the timer again.
func (k *clock) plan(c *Core, now time.Time) (changed bool) {
	next := paceTick
	if c.idle() {
		next = paceStopped
	} else if c.steady() && now.Sub(k.lateAt) >= recoveryTime {
		next = paceGrid
	}
	needsWakeUp := next != paceStopped && k.wakeAt.IsZero()
	if next == k.pace && !needsWakeUp {
		return false
	}
	if k.pace == paceStopped {
		k.tickedAt = now
	}
	k.pace = next
	switch next {
	case paceStopped:
		k.wakeAt = time.Time{}
	case paceGrid:
		k.wakeAt = now.Add(wait.UntilTickAt(now, wait.GridInterval))
	case paceTick:
		k.wakeAt = k.tickedAt.Add(TickInterval)
	}
	return true
}

// beforeEvent brings the time of a steady Core up to date, so that the Core records when the event has happened.
func (k *clock) beforeEvent(c *Core, now time.Time) {
	if k.pace == paceGrid {
		k.advance(c, now)
	}
}

// advance gives c the ticks that are due. It is called when the timer fires.
func (k *clock) advance(c *Core, now time.Time) {
	woken := !now.Before(k.wakeAt)
	late := woken && now.Sub(k.wakeAt) > maxLateness
	due := max(toTicks(now.Sub(k.tickedAt)), 0)
	if woken && k.pace == paceGrid && c.leader != nil {
		due = max(due, heartbeatTicks) // otherwise an event just before this wake-up could put the heartbeat off to the next
	}
	k.tickedAt = k.tickedAt.Add(time.Duration(due) * TickInterval)
	if woken {
		k.wakeAt = time.Time{}
	}
	if late {
		k.lateAt = now
	}
	// Not all due ticks are run. Otherwise the peers would seem silent after a pause of this process.
	switch {
	case k.pace == paceTick:
		c.Tick()
	case late:
		c.catchUp(heartbeatTicks)
	default:
		c.catchUp(min(due, gridTicks))
	}
}

// idle reports whether Tick has nothing to do until the next event: this node leads a quorum of one, hears from no
// other node, waits for no write, and has no list of voters to record. After Recover, no other node can join until
// that list has this node's address.
func (c *Core) idle() bool {
	return c.leadership.Active && c.cfg.alone() && c.members.isOnlyVoter(c.state.id) && len(c.members.learners) == 0 &&
		len(c.peers) == 0 && c.writes.idle() && c.nextList() == nil
}

// steady reports whether the ticks of the next gridTicks may come all at once: the leader and its majority have just heard
// from each other, and no election, hand-over, snapshot transfer or change of members is under way.
func (c *Core) steady() bool {
	if c.phase != phaseRunning || c.leadership.Leader == NoNode || c.restart != nil || c.stalled() {
		return false
	}
	l := c.leader
	if l == nil {
		return c.now-c.heartbeatAt <= gridTicks
	}
	settled := c.now-max(l.since, l.changedAt) >= silenceTicks // since the election and the last change of members
	return c.acceptsProposals() && len(l.transfers) == 0 && settled &&
		c.hasMajorityWithin(gridTicks+heartbeatTicks, 0)
}

// catchUp runs n ticks of a steady Core at once. It sends at most one round of heartbeats, and half of the hello frames. It
// stops short of an election, so that a follower first reads the frames that may be waiting.
func (c *Core) catchUp(n ticks) {
	if c.leader == nil {
		n = min(n, c.heartbeatAt+electionTicks-1-c.now)
	}
	for c.ticksLeft = n; c.ticksLeft > 0; c.ticksLeft-- {
		c.Tick()
	}
}
