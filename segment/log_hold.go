package segment

import (
	"math"
	"strings"
	"time"
)

// A hold is an offset from which retention must keep the records, because the hold's owner still needs them. Queues use a
// hold to keep delayed messages until they are delivered. LogConfig.Holds names the holds of a log. Whenever the log is
// opened or truncated, each hold begins at the log start offset, and its owner raises it from there.
//
// AdvanceStartOffset ignores the holds. Its callers respect them by asking Held or LimitToHolds first.

// raisedHold is the offset to which the owner of a hold has raised it.
type raisedHold struct {
	offset      int64 // records from here on are kept
	truncations int64 // Log.truncations at that time; a later truncation voids offset, as new records may then lie below it
}

// held returns the offset from which the named hold keeps records. With an empty name it returns the lowest offset of all
// holds. If the log has no such hold, it returns the log end offset. Log.mu must be held.
func (r *retention) held(name string) int64 {
	lowest := r.log.end.Load()
	for hold := range strings.FieldsSeq(r.log.cfg.Holds) {
		if name != "" && hold != name {
			continue
		}
		offset := r.log.start.Load()
		if h := r.raised[hold]; h.truncations == r.log.truncations.Load() { // not truncated since the hold was raised
			offset = max(offset, h.offset)
		}
		lowest = min(lowest, offset)
	}
	return lowest
}

// Held returns two offsets. held is the offset from which the named hold keeps records; an empty name stands for all holds.
// wanted is the offset below which retention or a caller of LimitToHolds would delete records if there were no holds.
func (l *Log) Held(name string) (held, wanted int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held = l.retention.held(name)
	wanted = min(max(l.retention.expired, l.retention.requested), l.end.Load())
	return held, wanted
}

// RaiseHold raises the named hold to offset, so that the hold no longer keeps the records below offset. It never lowers a
// hold. The offset is kept in memory only.
func (l *Log) RaiseHold(name string, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.retention.raised == nil {
		l.retention.raised = map[string]raisedHold{}
	}
	before := l.retention.held(name)
	l.retention.raised[name] = raisedHold{max(before, offset), l.truncations.Load()}
	// If the hold has kept expired records from being deleted, run retention now instead of at its next periodic pass.
	keptExpired := l.retention.expired > before // expired is how far the last pass would have deleted without holds
	if offset > before && keptExpired && !l.lifecycle.closed() {
		l.dir.fileWorker.Submit(l.retention.job)
	}
}

// LimitToHolds returns how far towards offset the caller may advance the log start offset without passing a hold. It also
// records offset, which Held reports as wanted, so that the owners of the holds learn how far to raise them.
func (l *Log) LimitToHolds(offset int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retention.requested = offset
	return min(offset, l.retention.held(""))
}

// LimitRetention keeps retention from deleting the records from offset on. math.MaxInt64 removes the limit. Replication
// uses it for the records that a lagging follower needs, and for those that tiering has not copied to the remote store
// yet. Unlike a hold, the limit survives a truncation, and Held and LimitToHolds ignore it. The limit is kept in memory
// only. LimitRetention does not block.
func (l *Log) LimitRetention(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Have housekeeping apply retention soon if the new limit may allow more deletion. There are two cases:
	//   - The limit rises.
	//   - The log gets its first limit, and LogConfig.AwaitsLimit has kept retention from deleting anything until now. The
	//     first limit replaces math.MaxInt64, so it shows here as a limit that falls.
	raised := offset > l.retention.limit
	mayBeFirstLimit := offset < l.retention.limit && l.cfg.AwaitsLimit
	if raised || mayBeFirstLimit {
		l.dir.housekeeping.rechecks.add(l, time.Now())
	}
	l.retention.limit = offset
}

// keepFrom returns the offset from which retention must keep the records. Log.mu must be held.
func (r *retention) keepFrom() int64 {
	if r.log.cfg.AwaitsLimit && r.limit == math.MaxInt64 { // tiering has not set its limit yet
		return 0 // keep everything
	}
	return r.limit
}
