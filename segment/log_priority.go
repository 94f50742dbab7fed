package segment

import (
	"fmt"

	"millrace/segment/batch"
	"millrace/segment/space"
)

// On a nearly full disk, the space.Priority of a batch decides whether it may still be appended. Producers may not use two kinds
// of space. The headroom is free space that they must leave. The reserve is a preallocated file, which is removed to free its
// space when the disk is full. The priorities are, in rising order:
//
//	Data     a producer's records, which are refused first
//	Replica  records that a follower copies; they may use half of the headroom
//	Broker   dead letters and copies of delayed messages; they may use all of the headroom
//	Marker   transaction markers and a queue's small hidden batches (hasMarkerPriority); they may also use the reserve
//
// The headroom exists for queues, which are topics that delete their records once they have been consumed. Before a queue can
// delete an old record, it may have to store the record again. A record that could not be processed becomes a dead letter in
// another topic. A message whose delivery is still delayed is copied.

// maxReservedHiddenBytes is the size limit for a batch that gets the priority space.Marker without being a transaction
// marker; see hasMarkerPriority.
const maxReservedHiddenBytes = 256 << 10

// hasMarkerPriority reports whether b has the priority space.Marker. Transaction markers have it, and so do the small
// batches that the broker appends to a queue and hides from consumers. A queue has a hold, an offset above which retention
// deletes nothing (Log.RaiseHold). The queue may have to append such a batch before it can raise the hold and so free space.
func hasMarkerPriority(b batch.Batch) bool {
	smallHiddenFromBroker := b.ProducerID() == batch.BrokerProducerID && b.HasHidden() && len(b) <= maxReservedHiddenBytes
	return b.IsControl() || smallHiddenFromBroker
}

// leaderPriority returns the priority with which a leader appends b. Log.mu must be held.
func (l *Log) leaderPriority(b batch.Batch, rules TxnRules) space.Priority {
	deadLetters := l.cfg.DeadLetters && rules.FromBroker // what the broker writes to a dead-letter topic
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

// errFollowersFull refuses a producer's batch on a leader whose followers have no disk space (TxnRules.FollowersFull).
var errFollowersFull = fmt.Errorf("%w: the disks of the followers are full", ErrNoSpace)

// NeedsHeadroom reports whether the disk is so full that the headroom is in use, and this log depends on the headroom.
func (l *Log) NeedsHeadroom() bool {
	if !l.dir.space.HeadroomInUse() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cfg.usesHeadroom()
}

// keepHeadroom makes the log dir keep headroom if a log with the configuration c needs it.
func (d *Dir) keepHeadroom(c *LogConfig) {
	if c.usesHeadroom() {
		d.space.KeepHeadroom()
	}
}
