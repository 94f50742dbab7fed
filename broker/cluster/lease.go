package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// lease runs an isr.Lease on the real clock. The zero value is current, as befits a broker that has just caught up with
// the controller and leads nothing yet.
type lease struct {
	standing   atomic.Uint32             // an isr.Standing, written under mu
	until      atomic.Pointer[time.Time] // when the lease ends; nil before start
	sessionEnd atomic.Pointer[time.Time] // the earliest time at which the controller can miss the heartbeats; nil before start

	mu      sync.Mutex
	state   *isr.Lease // nil before start
	origin  time.Time
	session time.Duration
	expiry  *time.Timer
	changed func(from, to isr.Standing) // called under mu; nil after stop
}

func (l *lease) start(session time.Duration, changed func(from, to isr.Standing)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	duration := election.Timeouts{Session: session}.Lease()
	l.state, l.origin, l.changed = isr.NewLease(0, duration), time.Now(), changed
	l.session = session
	l.expiry = time.AfterFunc(duration, func() { l.update(func(*isr.Lease, time.Duration) {}) })
}

func (l *lease) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state != nil {
		l.expiry.Stop()
		l.changed = nil
	}
}

// update applies an event, and announces a change of the standing. It does nothing before start.
func (l *lease) update(event func(s *isr.Lease, now time.Duration)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == nil {
		return
	}
	now := time.Since(l.origin)
	event(l.state, now)
	if l.changed == nil {
		return
	}
	l.until.Store(new(l.origin.Add(l.state.Expiry())))
	l.sessionEnd.Store(new(l.origin.Add(l.state.Renewed() + l.session)))
	if left := l.state.Expiry() - now; left > 0 {
		l.expiry.Reset(left)
	}
	to := l.state.Standing(now)
	if from := isr.Standing(l.standing.Swap(uint32(to))); from != to {
		l.changed(from, to)
	}
}

func (l *lease) metadataLag() (lag time.Duration) {
	l.update(func(s *isr.Lease, now time.Duration) { lag = s.MetadataLag(now) })
	return lag
}

// Standing returns how far this broker can rely on its metadata; see isr.Lease. A single node is always current. Standing
// neither blocks nor takes a lock, so after a pause of the process it is out of date for a moment.
func (c *Client) Standing() isr.Standing {
	if s := isr.Standing(c.lease.standing.Load()); s != isr.Current && !c.opts.Store.Alone() {
		return s
	}
	return isr.Current
}

// IsCurrent reports whether the standing is current at this very moment. It neither blocks nor takes a lock.
func (c *Client) IsCurrent() bool { return c.isCurrentUntil(c.lease.until.Load()) }

// InSession is as in isr.Cluster. It neither blocks nor takes a lock.
func (c *Client) InSession() bool { return c.isCurrentUntil(c.lease.sessionEnd.Load()) }

func (c *Client) isCurrentUntil(end *time.Time) bool {
	return c.opts.Store.Alone() || c.Standing() == isr.Current && (end == nil || time.Now().Before(*end))
}

// WhyNotCurrent explains a standing other than isr.Current to an operator, and otherwise returns "".
func (c *Client) WhyNotCurrent() string {
	standing := c.Standing()
	if standing == isr.Current {
		return ""
	}
	return explain(standing, c.lease.metadataLag())
}

func explain(s isr.Standing, lag time.Duration) string {
	switch {
	case lag > 0:
		return "its copy of the metadata does not advance; check the disk of the metadata log"
	case s == isr.Fenced:
		return "the controller has fenced it, and it cannot reach the controller"
	}
	return "it cannot reach an active controller"
}

// standingChanged runs under the lock of the lease.
func (l *Lifecycle) standingChanged(from, to isr.Standing) {
	c := l.client
	if c.opts.Store.Alone() {
		return
	}
	if l.opts.OnStanding != nil {
		l.opts.OnStanding()
	}
	switch {
	case l.ctx.Err() != nil:
	case to == isr.Current:
		c.log.Info("the controller has confirmed this broker's metadata again")
	case to > from:
		c.log.Warn("this broker cannot confirm its metadata; it serves only the partitions whose followers show that it still leads",
			"standing", to.String(), "reason", explain(to, c.lease.state.MetadataLag(time.Since(c.lease.origin))))
	}
}
