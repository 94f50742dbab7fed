package group

import (
	"slices"

	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// changes holds what a heartbeat protocol has changed in memory and not yet written to __consumer_offsets. A change is
// either a finished record (group.write), or a mark that some record is out of date (heartbeatGroup.mark). Marked records
// are encoded only when a write begins. The shard's lock guards all fields.
//
// A group has one write in flight at a time. A failed write is repeated before anything newer is written, so the log
// always holds a state that the group was in, and nothing has to be undone. A record that changes many times during a
// write is encoded and written once.
type changes struct {
	records []coordinator.Record // the finished records, oldest first
	// encode returns the marked records, which are written after the finished ones. It is nil if none is marked.
	encode func() []coordinator.Record
	// waiters holds the callbacks of whenWritten, oldest first.
	waiters []func(*kerr.Error)
	covered int  // how many of the oldest waiters need only the write in flight
	writing bool // a write is in flight
	failed  bool // the last write failed, and its records are back at the front of the finished ones
}

// maxRecordBytes bounds the key and value of one record, which must fit into a batch. The 100 bytes are left for the
// headers of the batch and the record.
const maxRecordBytes = coordinator.DefaultMaxBatchBytes - 100

func (c *changes) pending() bool { return len(c.records) > 0 || c.encode != nil }

// write queues records for the next flush.
func (g *group) write(records ...coordinator.Record) {
	g.persisted = true // from now on the group exists even without members and offsets
	g.resized()        // schedules a new measurement of the group's memory
	g.changes.records = append(g.changes.records, records...)
}

// whenWritten flushes, and calls done under the lock once all changes so far are committed or a write has failed. If
// there are none, done runs before whenWritten returns.
func (g *group) whenWritten(done func(*kerr.Error)) {
	c := &g.changes
	switch {
	case g.dead: // the shard no longer has the group
		done(kerr.NotCoordinator)
	case c.pending():
		c.waiters = append(c.waiters, done)
		g.flush()
	case c.writing: // nothing is pending, so the write in flight has all that any waiter needs
		c.waiters = append(c.waiters, done)
		c.covered = len(c.waiters)
	default:
		done(nil)
	}
}

// appendAfterChanges is like Shard.Append, but writes the group's changes first. Unlike those changes, the given records
// are not written again after a failure. If the group is converted to another protocol while they wait, they are dropped
// and done gets REBALANCE_IN_PROGRESS.
func (g *group) appendAfterChanges(records []coordinator.Record, done func(*kerr.Error)) {
	before := g.membership
	g.whenWritten(func(err *kerr.Error) {
		if err == nil && g.membership != before {
			err = kerr.RebalanceInProgress
		}
		if err != nil {
			done(err)
			return
		}
		g.sh.Append(records, done)
	})
}

// flush starts to write the changes. If a write is in flight, they wait: g.written calls flush again if that write succeeds.
func (g *group) flush() {
	c := &g.changes
	if c.writing || g.dead || !c.pending() {
		return
	}
	// After a failure, c.records still has the records of the failed write. If each retry added the marked records to them,
	// c.records would grow without bound. The marked records therefore wait until a retry has succeeded.
	if encode := c.encode; encode != nil && !c.failed {
		c.encode = nil
		c.records = append(c.records, encode()...)
	}
	// If no marks remain, this write has all changes, and so completes every current waiter.
	if c.encode == nil {
		c.covered = len(c.waiters)
	}
	records := g.dropTooLarge(c.records)
	c.records = nil
	c.writing = true
	g.sh.Append(records, func(err *kerr.Error) { g.written(records, err) })
}

// dropTooLarge removes and logs the records that are too large for any write. The next coordinator computes their content
// again.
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

// written is called under the lock when the write of records has ended. After a success, it calls the waiters that the
// write has covered, and starts the next write. After a failure, it keeps the records for the next flush, and fails all
// waiters.
func (g *group) written(records []coordinator.Record, err *kerr.Error) {
	g.resized()
	c := &g.changes
	c.failed = err != nil
	if c.failed {
		c.records = append(records, c.records...)
	}
	// c.writing stays set during the callbacks. A callback that calls whenWritten again then queues behind the other
	// waiters.
	for len(c.waiters) > 0 {
		if c.covered == 0 && !c.failed {
			break // the remaining waiters need the next write
		}
		done := c.waiters[0]
		c.waiters = c.waiters[1:]
		c.covered = max(c.covered-1, 0)
		done(err)
	}
	c.writing = false
	if len(c.waiters) == 0 {
		c.waiters = nil // frees the array
	}
	if !c.failed {
		g.flush()
	}
}
