package segment

import (
	"fmt"

	"millrace/segment/batch"
	"millrace/segment/space"
)

// maxReservedHiddenBytes is the size of the largest hidden batch of the broker that may use the space reserve.
const maxReservedHiddenBytes = 256 << 10

// hasMarkerPriority reports whether b has the priority space.Marker. Transaction markers have it, and so do the broker's small
// hidden batches in a queue. One of those may have to be appended before a hold can be raised and retention can free space.
func hasMarkerPriority(b batch.Batch) bool {
	smallHiddenFromBroker := b.ProducerID() == batch.BrokerProducerID && b.HasHidden() && len(b) <= maxReservedHiddenBytes
	return b.IsControl() || smallHiddenFromBroker
}

// leaderPriority returns the priority with which a leader appends b. Log.mu must be held.
func (l *Log) leaderPriority(b batch.Batch, rules TxnRules) space.Priority {
	deadLetters := l.cfg.DeadLetters && rules.FromBroker
	switch {
	case hasMarkerPriority(b):
		return space.Marker
	case b.ProducerID() == batch.BrokerProducerID || deadLetters:
		return space.Broker
	}
	return space.Data
}

// followerPriority returns the priority with which a follower appends b. A follower cannot tell dead letters from a producer's
// records, so it treats every batch of a dead-letter topic as dead letters. The leader has already applied the stricter limit
// to producers. Log.mu must be held.
func (l *Log) followerPriority(b batch.Batch) space.Priority {
	return max(l.leaderPriority(b, TxnRules{FromBroker: true}), space.Replica)
}

// usesHeadroom reports whether the log gets batches of priority space.Broker: copies of delayed messages, or dead letters.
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
