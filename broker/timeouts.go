package broker

import (
	"cmp"
	"time"

	"millrace/replication/isr"
)

// Timeouts are the durations after which a node treats slowness or silence as a failure. A zero field selects the default,
// which production uses. Tests set longer ones, so that a busy machine causes no failover. All nodes of a cluster need the
// same values.
//
// Operators cannot configure these timeouts. The ones that they can configure are broker.session.timeout.ms,
// replica.lag.time.max.ms and log.stall.timeout.ms. Detecting a process that has exited needs no timeout, because connections
// to it are refused.
type Timeouts struct {
	// ElectionTimeout is how long the voters wait for a silent leader of the metadata quorum; see quorum.Config.ElectionTimeout.
	ElectionTimeout time.Duration
	// SilenceTimeout is how long a control connection or a replication stream may deliver nothing before it is closed.
	SilenceTimeout time.Duration
	// SlowFollowerTimeout is how long a follower may hold the high watermark back before it leaves the ISR; see isr.Timeouts.
	SlowFollowerTimeout time.Duration
	// DecisionTimeout is how long one decision of the active controller may take before the controller resigns.
	DecisionTimeout time.Duration
}

// forISR returns the timeouts by which leaders and followers maintain the ISR. maxLag is replica.lag.time.max.ms.
func (t Timeouts) forISR(maxLag time.Duration) isr.Timeouts {
	limits := isr.DefaultTimeouts()
	limits.MaxLag = maxLag
	limits.SlowFollowerTimeout = cmp.Or(t.SlowFollowerTimeout, limits.SlowFollowerTimeout)
	// LastFollowerTimeout applies when removing a slow follower would leave the leader alone in the ISR. It must not end up
	// shorter than a SlowFollowerTimeout that a test has raised.
	limits.LastFollowerTimeout = max(limits.LastFollowerTimeout, limits.SlowFollowerTimeout)
	return limits
}
