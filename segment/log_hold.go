package segment

import (
	"math"
	"strings"
	"time"
)

// A hold is an offset at or above which retention must keep the records, because the hold's owner still needs them. For
// example, a topic that is a queue can delay messages, and uses a hold to keep them until they are delivered. LogConfig.Holds
// names the holds of a log. Whenever the log is opened or truncated, each hold begins at the log start offset, and its owner
// raises it from there.
//
// AdvanceStartOffset ignores the holds. Its callers respect them by asking Held or LimitToHolds first.

// raisedHold is the offset to which the owner of a hold has raised it.
type raisedHold struct {
	offset int64 // records at or above this offset are kept
	// truncationCount is the value of Log.truncations when the hold was raised. A later truncation makes offset invalid,
	// because new records may then lie below it.
	truncationCount int64
}

// holdOffset returns the current offset of the named hold. With an empty name it returns the lowest offset of all
// holds. If the log has no such hold, it returns the log end offset. Log.mu must be held.
func (r *retention) holdOffset(name string) int64 {
	lowest := r.log.end.Load()
	for hold := range strings.FieldsSeq(r.log.cfg.Holds) {
		if name != "" && hold != name {
			continue
		}
		offset := r.log.start.Load()
		if h := r.raisedHolds[hold]; h.truncationCount == r.log.truncations.Load() { // not truncated since the hold was raised
			offset = max(offset, h.offset)
		}
		lowest = min(lowest, offset)
	}
	return lowest
}

// Held returns two offsets. held is the offset at or above which the named hold keeps records; an empty name stands for all
// holds. wanted is the offset below which retention or a caller of LimitToHolds would delete records if there were no holds.
func (l *Log) Held(name string) (held, wanted int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held = l.retention.holdOffset(name)
	wanted = min(max(l.retention.startWithoutHolds, l.retention.requestedLogStart), l.end.Load())
	return held, wanted
}

// RaiseHold raises the named hold to offset, so that the hold no longer keeps the records below offset. It never lowers a
// hold. The offset is kept in memory only.
func (l *Log) RaiseHold(name string, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.retention.raisedHolds == nil {
		l.retention.raisedHolds = map[string]raisedHold{}
	}
	before := l.retention.holdOffset(name)
	l.retention.raisedHolds[name] = raisedHold{max(before, offset), l.truncations.Load()}
	// If the hold has kept expired records from being deleted, run retention now instead of at its next periodic pass.
	keptExpired := l.retention.startWithoutHolds > before // startWithoutHolds is how far the last pass would have deleted without holds
	if offset > before && keptExpired && !l.lifecycle.closed() {
		l.dir.fileWorker.Submit(l.retention.job)
	}
}

// LimitToHolds returns how far towards offset the caller may advance the log start offset without passing a hold. It also
// records offset, which Held reports as wanted, so that the owners of the holds learn how far to raise them.
func (l *Log) LimitToHolds(offset int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retention.requestedLogStart = offset
	const allHolds = ""
	return min(offset, l.retention.holdOffset(allHolds))
}

// LimitRetention keeps retention from deleting the records at or above offset. math.MaxInt64 removes the limit. Replication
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
	raised := offset > l.retention.limitOffset
	mayBeFirstLimit := offset < l.retention.limitOffset && l.cfg.AwaitsLimit
	if raised || mayBeFirstLimit {
		l.dir.housekeeping.rechecks.add(l, time.Now())
	}
	l.retention.limitOffset = offset
}

// effectiveLimit returns the offset at or above which the limit of LimitRetention keeps the records. It ignores the holds.
// Log.mu must be held.
func (r *retention) effectiveLimit() int64 {
	if r.log.cfg.AwaitsLimit && r.limitOffset == math.MaxInt64 { // tiering has not set its limit yet
		return 0 // keep everything
	}
	return r.limitOffset
}
