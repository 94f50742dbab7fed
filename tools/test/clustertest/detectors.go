package clustertest

import (
	"fmt"
	"time"

	"millrace/broker"
)

// Detectors is a set of the failure detectors that work with a time-out. A detector that a test names in Options.Detectors has its
// production time-out. The other detectors have much longer time-outs, so that a busy machine causes no failover.
//
// A test that crashes or stops one node needs to name no detector, because the other nodes find that node's port closed. A test that
// stops the only controller, or a majority of the voters, must name Session and Election.
type Detectors uint8

// The failure detectors.
const (
	// Session is broker.session.timeout.ms: the controller fences a silent broker, the broker's lease ends, and brokers report cut links.
	Session Detectors = 1 << iota
	// Election makes the voters replace a silent controller, and a controller without a majority resign.
	Election
	// Connection closes control connections and replication streams that are silent.
	Connection
	// SlowFollower removes a follower from the ISR that holds the high watermark back.
	SlowFollower
	// DiskStall is log.stall.timeout.ms.
	DiskStall

	// AllDetectors gives a cluster the times of production.
	AllDetectors = Session | Election | Connection | SlowFollower | DiskStall
)

// longSilence is the time-out of a detector that the test has not named, except for DiskStall. It is well below Timeout, because some
// starts and drains wait for a whole session timeout, and a test must not give up during that wait.
const longSilence = 10 * time.Second

// timeOf returns the time-out of a detector. For a detector in d it returns 0, which selects the production time-out.
func (d Detectors) timeOf(detector Detectors) time.Duration {
	switch {
	case d&detector != 0:
		return 0
	case detector == DiskStall: // tests hold a disk to stop a node at a certain step
		return Timeout
	}
	return longSilence
}

// timeouts returns the times of the detectors that have no config.
func (d Detectors) timeouts() broker.Timeouts {
	return broker.Timeouts{
		ElectionTimeout: d.timeOf(Election), SilenceTimeout: d.timeOf(Connection),
		SlowFollowerTimeout: d.timeOf(SlowFollower), DecisionTimeout: Timeout,
	}
}

// setConfigs adds the times of the other detectors to a node's configs.
func (d Detectors) setConfigs(props map[string]string) {
	for name, detector := range map[string]Detectors{"broker.session.timeout.ms": Session, "log.stall.timeout.ms": DiskStall} {
		if limit := d.timeOf(detector); limit != 0 {
			props[name] = fmt.Sprint(limit.Milliseconds())
		}
	}
}
