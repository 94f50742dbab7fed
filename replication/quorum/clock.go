package quorum

import (
	"time"

	"millrace/net/wait"
)

// This file saves wake-ups on a node that has little to do. A Core measures time in ticks of TickInterval, but the Node's
// loop need not wake for each of them. The process's periodic timers fire together at the multiples of
// wait.GridInterval (250 ms), which are called the grid. While the quorum is steady, the loop wakes only on the grid, and
// then runs all due ticks at once. An idle quorum of one gets no ticks at all.
//
// With ticks of 20 ms, a steady node thus wakes 4 times a second instead of 50, and runs 12 or 13 ticks each time.

// pace is how often a Core needs to be woken.
type pace uint8

const (
	paceStopped pace = iota // not at all; see Core.idle
	paceGrid                // every wait.GridInterval, together with the process's other timers; see Core.steady
	paceTick                // at every tick
)

const (
	// gridTicks is wait.GridInterval in ticks, rounded up.
	gridTicks = ticks((wait.GridInterval + TickInterval - 1) / TickInterval)
	// maxLateness is how late a wake-up may be before the process counts as paused or overloaded.
	maxLateness = heartbeatTicks * TickInterval
	// recoveryTime is how long the pace stays at paceTick after such a late wake-up, so that heartbeats are sent on time
	// while the process may still be slow.
	recoveryTime = time.Second
)

// clock decides when a Core is woken, and gives it the ticks that are due.
//
// A tick is due every TickInterval, counted from the start of the clock. Those times are not aligned to the grid, because
// voters that tick at the same instants would often split the vote. Only the wake-ups at paceGrid are aligned.
//
// The Node's loop repeats these steps:
//
//  1. It calls plan, which sets pace and wakeAt, and sets its timer accordingly.
//  2. It calls advance if the timer fires, or beforeEvent if an event for the Core comes first.
//
// Once wakeAt has passed, advance clears it, so that the next call of plan chooses a new one.
type clock struct {
	pace           pace
	lastTickDueAt  time.Time // when the last tick was due
	wakeAt         time.Time // zero if no wake-up is planned
	lastLateWakeAt time.Time // when a wake-up was last late by more than maxLateness
}

// plan chooses the pace and the next wake-up after an event. If it reports a change, the caller must set its timer to wakeAt,
// or stop the timer if the pace is paceStopped.
func (k *clock) plan(c *Core, now time.Time) (changed bool) {
	next := paceTick
	if c.idle() {
		next = paceStopped
	} else if c.steady() && now.Sub(k.lastLateWakeAt) >= recoveryTime {
		next = paceGrid
	}
	needsWakeUp := next != paceStopped && k.wakeAt.IsZero()
	if next == k.pace && !needsWakeUp {
		return false
	}
	if k.pace == paceStopped { // no ticks are owed for the time in which the clock was stopped
		k.lastTickDueAt = now
	}
	k.pace = next
	switch next {
	case paceStopped:
		k.wakeAt = time.Time{}
	case paceGrid:
		k.wakeAt = now.Add(wait.UntilTickAt(now, wait.GridInterval))
	case paceTick:
		k.wakeAt = k.lastTickDueAt.Add(TickInterval)
	}
	return true
}

// beforeEvent runs the due ticks of a Core at paceGrid. Otherwise the Core would record the coming event with a time that
// is up to a grid interval too early.
func (k *clock) beforeEvent(c *Core, now time.Time) {
	if k.pace == paceGrid {
		k.advance(c, now)
	}
}

// advance gives c the ticks that are due. It is called when the timer fires, and by beforeEvent.
func (k *clock) advance(c *Core, now time.Time) {
	wakeUpIsDue := !now.Before(k.wakeAt) // false if an event comes before the planned wake-up
	late := wakeUpIsDue && now.Sub(k.wakeAt) > maxLateness

	// Count the due ticks, and record them as used.
	due := max(toTicks(now.Sub(k.lastTickDueAt)), 0)
	if wakeUpIsDue && k.pace == paceGrid && c.leader != nil {
		// A leader must send heartbeats at every wake-up. An event just before this one may have used up the due ticks,
		// so run enough ticks for one round of heartbeats in any case.
		due = max(due, heartbeatTicks)
	}
	k.lastTickDueAt = k.lastTickDueAt.Add(time.Duration(due) * TickInterval)
	if wakeUpIsDue {
		k.wakeAt = time.Time{}
	}
	if late {
		k.lastLateWakeAt = now
	}

	// Run a limited number of the due ticks, and drop the rest. After this process was paused for 2 s, 100 ticks are due. If
	// they all ran, the peers would seem to have been silent for that long.
	switch {
	case k.pace == paceTick:
		c.Tick()
	case late:
		c.catchUp(heartbeatTicks)
	default:
		c.catchUp(min(due, gridTicks))
	}
}

// idle reports whether Tick has nothing to do until the next event.
func (c *Core) idle() bool {
	leadsAlone := c.leadership.Active && c.cfg.isSoleVoter() && c.members.isOnlyVoter(c.state.id) && len(c.members.learners) == 0
	if !leadsAlone || len(c.peers) > 0 || !c.writes.idle() {
		return false
	}
	// The Core is not idle while a tick still has to record a list of voters in the log. That matters after Recover: no
	// other node can join until a list with this node's address is recorded.
	return c.listToRecord() == nil
}

// steady reports whether the ticks of the next grid interval may run all at once. They may if the leader and a majority have
// just heard from each other, and no election, leadership transfer, snapshot transfer or change of members is under way. A
// node is not steady while its storage is stalled, or while it restricts its votes after a start (c.restart).
func (c *Core) steady() bool {
	if c.phase != phaseRunning || c.leadership.Leader == NoNode || c.restart != nil || c.stalled() {
		return false
	}
	l := c.leader
	if l == nil { // a follower is steady while heartbeats arrive at least once per grid interval
		return c.now-c.heartbeatAt <= gridTicks
	}
	settled := c.now-max(l.electedAt, l.changeDueAt) >= silenceTicks // neither the election nor a change of members is recent
	// A majority must have answered within one grid interval, plus one heartbeat interval as a margin.
	const excludeNoVoter raftID = 0
	return c.acceptsProposals() && len(l.transfers) == 0 && settled &&
		c.hasMajorityWithin(gridTicks+heartbeatTicks, excludeNoVoter)
}

// catchUp runs n ticks of a steady Core at once. Tick sees from c.catchUpTicksLeft that more ticks follow, and then sends fewer
// frames: only the last round of heartbeats, and every second round of hello frames.
//
// A follower stops one tick before the shortest election time-out, so that it first reads the frames that may be waiting.
func (c *Core) catchUp(n ticks) {
	if c.leader == nil {
		untilElection := c.heartbeatAt + electionTicks - c.now
		n = min(n, untilElection-1)
	}
	for c.catchUpTicksLeft = n; c.catchUpTicksLeft > 0; c.catchUpTicksLeft-- {
		c.Tick()
	}
}
