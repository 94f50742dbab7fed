package broker

import (
	"cmp"
	"time"

	"millrace/replication/isr"
)

// Timeouts are the times after which a node takes slowness or silence for a failure. A field that is 0 selects the default,
// which production uses. Tests set longer times, so that a busy machine causes no failover. All nodes of a cluster need the
// same values.
//
// The other failure detectors have configs: broker.session.timeout.ms, replica.lag.time.max.ms and log.stall.timeout.ms. A
// process that has ended is detected by its closed port, without any of these times.
type Timeouts struct {
	// Election is how long the voters wait for a silent leader of the metadata quorum; see quorum.Config.ElectionTimeout.
	Election time.Duration
	// Connection is how long a control connection or a replication stream may deliver nothing before it is closed.
	Connection time.Duration
	// SlowFollower is how long a follower may hold the high watermark back; see isr.Timeouts.
	SlowFollower time.Duration
	// Decision is how long one decision of the active controller may take before the controller resigns.
	Decision time.Duration
}

// forISR returns the time limits of the replicas. maxLag is replica.lag.time.max.ms.
func (t Timeouts) forISR(maxLag time.Duration) isr.Timeouts {
	limits := isr.DefaultTimeouts()
	limits.MaxLag = maxLag
	limits.SlowFollower = cmp.Or(t.SlowFollower, limits.SlowFollower)
	// LastFollower applies when removing a slow follower would leave the leader alone in the ISR. It must not end up
	// shorter than a SlowFollower that a test has raised.
	limits.LastFollower = max(limits.LastFollower, limits.SlowFollower)
	return limits
}
