package group

import (
	"slices"

	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// changes holds what a group has changed in memory and not yet written to __consumer_offsets. It serves the heartbeat
// protocols: consumer, share and streams. A change takes one of two forms:
//
//   - A finished record is already encoded (group.write).
//   - A marked record is only noted as out of date (heartbeatGroup.mark). It is encoded when a write begins.
//
// A group has one write in flight at a time. A failed write is repeated before anything newer is written, so the log
// always holds a state that the group was in, and nothing has to be undone. A record that changes many times during a
// write is encoded and written once.
//
// The shard's lock guards all fields.
type changes struct {
	records []coordinator.Record // the finished records, oldest first
	// encodeMarked returns the marked records, which are written after the finished ones. It is nil if none is marked.
	encodeMarked func() []coordinator.Record
	// waiters holds the callbacks of whenWritten, oldest first.
	waiters []func(*kerr.Error)
	// coveredWaiters is the number of waiters, from the oldest on, that are done when the write in flight succeeds.
	coveredWaiters  int
	writeInFlight   bool // a write is in flight
	lastWriteFailed bool // the last write failed, and its records are back at the front of the finished ones
}

// maxRecordBytes bounds the key and value of one record, which must fit into a batch. The 100 bytes are left for the
// headers of the batch and the record.
const maxRecordBytes = coordinator.DefaultMaxBatchBytes - 100

// pending reports whether there are changes that wait for the next write.
func (c *changes) pending() bool { return len(c.records) > 0 || c.encodeMarked != nil }

// write queues records for the next flush.
func (g *group) write(records ...coordinator.Record) {
	g.persisted = true      // from now on the group exists even without members and offsets
	g.scheduleMeasurement() // schedules a new measurement of the group's memory
	g.changes.records = append(g.changes.records, records...)
}

// whenWritten flushes, and calls done under the lock once all changes so far are committed or a write has failed. If
// all changes are committed already, done runs before whenWritten returns.
func (g *group) whenWritten(done func(*kerr.Error)) {
	c := &g.changes
	switch {
	case g.dead: // the shard no longer has the group
		done(kerr.NotCoordinator)
	case c.pending():
		c.waiters = append(c.waiters, done)
		g.flush()
	case c.writeInFlight: // nothing is pending, so the write in flight has all that any waiter needs
		c.waiters = append(c.waiters, done)
		c.coveredWaiters = len(c.waiters)
	default:
		done(nil)
	}
}

// appendAfterChanges is like Shard.Append, but writes the group's changes first. Unlike those changes, the given records
// are not written again after a failure. If the group is converted to another protocol while they wait, they are dropped
// and done gets REBALANCE_IN_PROGRESS.
func (g *group) appendAfterChanges(records []coordinator.Record, done func(*kerr.Error)) {
	oldMembership := g.membership
	g.whenWritten(func(err *kerr.Error) {
		if err == nil && g.membership != oldMembership {
			err = kerr.RebalanceInProgress
		}
		if err != nil {
			done(err)
			return
		}
		g.sh.Append(records, done)
	})
}

// flush starts to write the changes. If a write is in flight, they wait: finishWrite calls flush again if that write
// succeeds.
func (g *group) flush() {
	c := &g.changes
	if c.writeInFlight || g.dead || !c.pending() {
		return
	}
	// After a failure, c.records still has the records of the failed write. If each retry added the marked records to them,
	// c.records would grow without bound. The marked records therefore wait until a retry has succeeded.
	if encode := c.encodeMarked; encode != nil && !c.lastWriteFailed {
		c.encodeMarked = nil
		c.records = append(c.records, encode()...)
	}
	// If no marks remain, this write has all changes, and so completes every current waiter.
	if c.encodeMarked == nil {
		c.coveredWaiters = len(c.waiters)
	}
	records := g.dropTooLarge(c.records)
	c.records = nil
	c.writeInFlight = true
	g.sh.Append(records, func(err *kerr.Error) { g.finishWrite(records, err) })
}

// dropTooLarge removes and logs the records that are too large for any write. Their content then exists only in memory.
// After a failover, the next coordinator computes it again.
func (g *group) dropTooLarge(records []coordinator.Record) []coordinator.Record {
	return slices.DeleteFunc(records, func(r coordinator.Record) bool {
		size := len(r.Key) + len(r.Value)
		if size <= maxRecordBytes {
			return false
		}
		g.sh.svc.log.Warn("skipping a group record that is too large", "group", coordinator.TruncateForLog(g.id), "bytes", size)
		return true
	})
}

// finishWrite is called under the lock when the write of records has ended. After a success, it calls the waiters that the
// write has covered, and starts the next write. After a failure, it keeps the records for the next flush, and fails all
// waiters.
func (g *group) finishWrite(records []coordinator.Record, err *kerr.Error) {
	g.scheduleMeasurement()
	c := &g.changes
	c.lastWriteFailed = err != nil
	if c.lastWriteFailed {
		c.records = append(records, c.records...)
	}
	// c.writeInFlight stays set during the callbacks. A callback that calls whenWritten again then queues behind the other
	// waiters.
	for len(c.waiters) > 0 {
		if c.coveredWaiters == 0 && !c.lastWriteFailed {
			break // the remaining waiters need the next write
		}
		done := c.waiters[0]
		c.waiters = c.waiters[1:]
		c.coveredWaiters = max(c.coveredWaiters-1, 0)
		done(err)
	}
	c.writeInFlight = false
	if len(c.waiters) == 0 {
		c.waiters = nil // frees the array
	}
	if !c.lastWriteFailed {
		g.flush()
	}
}
