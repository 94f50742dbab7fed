package segment

import (
	"fmt"

	"millrace/segment/batch"
	"millrace/segment/space"
)

// maxReservedHiddenBytes is the size of the largest hidden batch of the broker that may use the space reserve.
const maxReservedHiddenBytes = 256 << 10

// hasMarkerPriority reports whether b has the priority space.Marker. Besides transaction markers, that is a small hidden
// batch of the broker, which may have to be appended before a hold can be raised and space be freed.
func hasMarkerPriority(b batch.Batch) bool {
	return b.IsControl() || b.ProducerID() == batch.BrokerProducerID && b.HasHidden() && len(b) <= maxReservedHiddenBytes
}

// leaderPriority returns the priority with which a leader appends b. Log.mu must be held.
func (l *Log) leaderPriority(b batch.Batch, rules TxnRules) space.Priority {
	switch {
	case hasMarkerPriority(b):
		return space.Marker
	case b.ProducerID() == batch.BrokerProducerID || l.cfg.DeadLetters && rules.FromBroker:
		return space.Broker
	}
	return space.Data
}

// followerPriority returns the priority with which a follower appends b. A batch does not show whether it has dead letters
// or comes from a producer, but the leader has applied the stricter limit to the latter. Log.mu must be held.
func (l *Log) followerPriority(b batch.Batch) space.Priority {
	return max(l.leaderPriority(b, TxnRules{FromBroker: true}), space.Replica)
}

// usesHeadroom reports whether the log gets batches of priority space.Broker.
func (c *LogConfig) usesHeadroom() bool { return c.CopiesRecords || c.DeadLetters }

// errFollowersFull is the error for TxnRules.FollowersFull.
var errFollowersFull = fmt.Errorf("%w: the disks of the followers are full", ErrNoSpace)

// NeedsHeadroom reports whether the log gets batches that may use the headroom, and the disk has no other space left.
func (l *Log) NeedsHeadroom() bool {
	if !l.dir.space.HeadroomInUse() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cfg.usesHeadroom()
}

// keepHeadroom makes the log dir keep headroom if a log with that configuration needs it.
func (d *Dir) keepHeadroom(c *LogConfig) {
	if c.usesHeadroom() {
		d.space.KeepHeadroom()
	}
}
