package stream

import (
	"math"
	"sync"
	"time"

	"millrace/replication/isr"
	"millrace/segment"
)

// This file limits the rate of catch-up frames, in which the leader sends older batches to a follower that is behind. A
// sender is the leader's side of one subscription.
//
// Each rate has a budget, whose debt grows with every frame and is paid off at that rate. A sender may read its next frame
// when its budgets have almost no debt. The size of a frame is not known before the read, so a full frame (frameBytes) is
// charged first, and the charge is corrected afterwards.

const (
	// throttleRecheck is the longest pause of a throttled sender. It then asks its replica for the Throttle again, and so
	// notices a changed rate.
	throttleRecheck = 100 * time.Millisecond
	// throttleBurst is how far senders may run ahead of a rate. Shorter pauses are not worth their overhead.
	throttleBurst = 5 * time.Millisecond
)

// Unlimited is the rate of a Throttle that sets no limit.
const Unlimited = math.MaxInt64

// Throttle limits the catch-up frames of a subscription. Rates are bytes of batches per second, before compression.
type Throttle struct {
	// LeaderRate is shared by all throttled subscriptions of this broker, and FollowerRate by those of one follower.
	LeaderRate, FollowerRate int64
	// BacklogOnly applies the rates only to the records that the follower lacked when it subscribed. For every record
	// that is appended later, one record may be sent without a limit, so the follower catches up however fast the
	// partition is written. Such subscriptions share their rates only with each other.
	BacklogOnly bool
}

// budget tracks how much has been sent under one rate.
type budget struct {
	debtBytes float64   // bytes that were sent ahead of the rate
	updatedAt time.Time // when debtBytes was last updated
	// Senders that wait for the same budget should not all wake at the same moment. Only the first one therefore waits
	// for the end of the debt, and sets awaitedUntil. Until that time, the others pause for throttleRecheck.
	awaitedUntil time.Time
}

// budgetKey identifies a budget. Subscriptions with Throttle.BacklogOnly have budgets of their own.
type budgetKey struct {
	follower    isr.BrokerID // anyFollower for the leader's rate
	backlogOnly bool
}

// anyFollower is the follower in the key of the leader's budget, which all followers share.
const anyFollower isr.BrokerID = -1

// wait returns how long a sender must pause before it asks again, or 0 if it may send. rate is in bytes per second, and a
// rate of 0 lets nothing through. The debt is paid off at the current rate, so a rate that was set too low by mistake has
// no effect once it is corrected.
func (b *budget) wait(now time.Time, rate float64) time.Duration {
	b.debtBytes = max(0, b.debtBytes-rate*now.Sub(b.updatedAt).Seconds())
	b.updatedAt = now
	if rate > 0 && b.debtBytes <= rate*throttleBurst.Seconds() {
		return 0 // the debt is within the allowed burst
	}
	outlastsLongestPause := b.debtBytes >= rate*throttleRecheck.Seconds() // always true for a rate of 0
	anotherSenderWaits := now.Before(b.awaitedUntil)
	if outlastsLongestPause || anotherSenderWaits {
		return throttleRecheck
	}
	// This sender returns exactly when the debt is paid off. awaitedUntil is throttleBurst earlier, because from then on
	// the debt is within the allowed burst, and any sender may send.
	wait := time.Duration(b.debtBytes / rate * float64(time.Second))
	b.awaitedUntil = now.Add(wait - throttleBurst)
	return wait
}

// budgets holds all budgets of a Transport. mu also guards their fields.
type budgets struct {
	mu    sync.Mutex
	byKey map[budgetKey]*budget
}

// charge names the budgets that have paid for a frame: the follower's and the leader's. Either may be nil.
type charge [2]*budget

// chargeFullFrame charges frameBytes to the follower's and the leader's budget. If either has too much debt, it charges
// neither, and returns how long to wait.
func (all *budgets) chargeFullFrame(now time.Time, follower isr.BrokerID, t Throttle) (c charge, wait time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	limits := [...]struct {
		key  budgetKey
		rate int64
	}{
		{budgetKey{follower, t.BacklogOnly}, t.FollowerRate},
		{budgetKey{anyFollower, t.BacklogOnly}, t.LeaderRate},
	}
	for i, limit := range limits {
		if limit.rate == Unlimited {
			continue
		}
		c[i] = all.byKey[limit.key]
		if c[i] == nil {
			c[i] = &budget{}
			all.byKey[limit.key] = c[i]
		}
		if pause := c[i].wait(now, float64(limit.rate)); pause > 0 {
			return charge{}, pause
		}
	}
	c.add(frameBytes)
	return c, 0
}

// chargeActualBytes corrects a charge from frameBytes to the actual size of its frame.
func (all *budgets) chargeActualBytes(c charge, bytes int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	c.add(bytes - frameBytes)
}

func (c charge) add(bytes int) {
	for _, b := range c {
		if b != nil {
			b.debtBytes += float64(bytes)
		}
	}
}

// exemption counts the offsets that a subscription may send in spite of a Throttle with BacklogOnly. Each offset that is
// appended after the subscription began earns one exempt offset, so logEndOffset-usedUpTo of them are available.
type exemption struct {
	usedUpTo     int64 // the log end offset when the subscription began, plus the offsets sent as exempt
	frameOffsets int64 // the number of offsets in the last catch-up frame, or 0 before the first
}

// coversFrame reports whether enough exempt offsets are available to send the next frame without a limit. It assumes that
// the next frame has as many offsets as the last one.
func (e *exemption) coversFrame(logEndOffset int64) bool {
	return e.frameOffsets > 0 && logEndOffset-e.usedUpTo >= e.frameOffsets
}

// readThrottled reads a catch-up frame if the throttle allows it. Otherwise it reports false, and has the scheduler queue the
// sender again after a pause. A sender that waits holds no credit, so it delays no other subscription.
func (l *leaderLink) readThrottled(f *frame) bool {
	s := f.sender
	budgets := &l.stream.transport.budgets
	throttle, throttled := s.replica.Throttle(l.stream.follower)
	exempt := throttle.BacklogOnly && s.exemption.coversFrame(f.logEndOffset)
	var paid charge // stays empty if no limit applies
	if throttled && !exempt {
		var wait time.Duration
		paid, wait = budgets.chargeFullFrame(time.Now(), l.stream.follower, throttle)
		if wait > 0 {
			l.stream.scheduler.postpone(f.turn, wait)
			return false
		}
	}
	const mayBlock = true
	f.read(mayBlock) // sets f.batches and f.end; the caller handles a failure, which is in f.err
	budgets.chargeActualBytes(paid, segment.BytesIn(f.batches))
	s.exemption.frameOffsets = f.end - f.offset
	if exempt {
		s.exemption.usedUpTo += s.exemption.frameOffsets
	}
	return true
}
