package group

import (
	"slices"

	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// changes holds what a heartbeat protocol has changed in memory and not yet written.
//
// A group has one write in flight at a time. A failed write is repeated before anything newer is written, so the log
// always holds a state that the group was in, and nothing has to be undone. A record that changes many times during a
// write is encoded and written once.
type changes struct {
	records []coordinator.Record
	// encode returns the records that are marked as changed. They are written after records. It is nil if none is marked.
	encode func() []coordinator.Record
	// waiters holds the callbacks of whenWritten, oldest first.
	waiters []func(*kerr.Error)
	covered int // how many of the oldest waiters need only the write in flight
	writing bool
	failed  bool // the last write failed, and records begins with its records
}

// maxRecordBytes bounds the key and value of one record, which must fit into a batch.
const maxRecordBytes = coordinator.DefaultMaxBatchBytes - 100

func (c *changes) pending() bool { return len(c.records) > 0 || c.encode != nil }

// write queues records for the next flush.
func (g *group) write(records ...coordinator.Record) {
	g.persisted = true
	g.resized()
	g.changes.records = append(g.changes.records, records...)
}

// whenWritten flushes, and calls done under the lock once all changes so far are committed or a write has failed. If
// there are none, done runs before whenWritten returns.
func (g *group) whenWritten(done func(*kerr.Error)) {
	c := &g.changes
	switch {
	case g.dead:
		done(kerr.NotCoordinator)
	case c.pending():
		c.waiters = append(c.waiters, done)
		g.flush()
	case c.writing:
		c.waiters = append(c.waiters, done)
		c.covered = len(c.waiters)
	default:
		done(nil)
	}
}

// appendAfterChanges is like Shard.Append, but writes the group's changes first. Its records are not written again
// after a failure, nor at all if the group is converted meanwhile.
func (g *group) appendAfterChanges(records []coordinator.Record, done func(*kerr.Error)) {
	owner := g.membership
	g.whenWritten(func(err *kerr.Error) {
		if err == nil && g.membership != owner {
			err = kerr.RebalanceInProgress
		}
		if err != nil {
			done(err)
			return
		}
		g.sh.Append(records, done)
	})
}

// flush starts to write the changes, unless a write is in flight. The end of that write flushes again.
func (g *group) flush() {
	c := &g.changes
	if c.writing || g.dead || !c.pending() {
		return
	}
	if encode := c.encode; encode != nil && !c.failed { // encoding for each retry would let records grow without bound
		c.encode = nil
		c.records = append(c.records, encode()...)
	}
	if c.encode == nil {
		c.covered = len(c.waiters)
	}
	records := slices.DeleteFunc(c.records, g.isTooLarge)
	c.records = nil
	c.writing = true
	g.sh.Append(records, func(err *kerr.Error) { g.written(records, err) })
}

// isTooLarge reports and logs a record that no write could store. The next coordinator computes it again.
func (g *group) isTooLarge(r coordinator.Record) bool {
	size := len(r.Key) + len(r.Value)
	if size > maxRecordBytes {
		g.sh.svc.log.Warn("skipping a group record that is too large", "group", coordinator.TruncateForLog(g.id), "bytes", size)
	}
	return size > maxRecordBytes
}

// written ends the write of records. After a failure it keeps them for the next flush, and fails all waiters.
func (g *group) written(records []coordinator.Record, err *kerr.Error) {
	g.resized()
	c := &g.changes
	c.failed = err != nil
	if c.failed {
		c.records = append(records, c.records...)
	}
	// writing stays set, so that a callback that waits again queues behind the others.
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
		c.waiters = nil
	}
	if !c.failed {
		g.flush()
	}
}
