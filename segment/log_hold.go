package segment

import (
	"math"
	"strings"
	"time"
)

// A hold keeps retention from deleting records that its owner still needs. LogConfig.Holds names the holds of a log. Each
// begins at the log start offset whenever the log is opened or truncated, and its owner raises it from there.
// Queues use a hold to keep delayed messages until they are delivered. Holds do not limit AdvanceStartOffset; its callers use
// Held or LimitToHolds.

type raisedHold struct {
	offset      int64 // records from here on are kept
	truncations int64 // offset is void after a later truncation, since other records may then lie below it
}

// held returns the offset from which the named hold keeps records, or any hold if name is empty. Without such a hold that is
// the log end offset. Log.mu must be held.
func (r *retention) held(name string) int64 {
	lowest := r.log.end.Load()
	for hold := range strings.FieldsSeq(r.log.cfg.Holds) {
		if name != "" && hold != name {
			continue
		}
		offset := r.log.start.Load()
		if h := r.raised[hold]; h.truncations == r.log.truncations.Load() {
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
	return l.retention.held(name), min(max(l.retention.expired, l.retention.requested), l.end.Load())
}

// RaiseHold lets the named hold allow the deletion of the records below offset. The permission is not stored.
func (l *Log) RaiseHold(name string, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.retention.raised == nil {
		l.retention.raised = map[string]raisedHold{}
	}
	before := l.retention.held(name)
	l.retention.raised[name] = raisedHold{max(before, offset), l.truncations.Load()}
	if offset > before && l.retention.expired > before && !l.lifecycle.closed() {
		l.dir.fileWorker.Submit(l.retention.job)
	}
}

// LimitToHolds returns how far towards offset the caller may advance the log start offset, and records that it wants to.
func (l *Log) LimitToHolds(offset int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retention.requested = offset
	return min(offset, l.retention.held(""))
}

// LimitRetention keeps retention from deleting the records from offset on. math.MaxInt64 removes the limit. Replication uses it
// for the records that a lagging follower needs, and for those that tiering has not copied to the remote store yet. Unlike a
// hold, the limit survives a truncation, and Held and LimitToHolds ignore it. It is not stored. LimitRetention does not block.
func (l *Log) LimitRetention(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	raised := offset > l.retention.limit
	mayBeFirstLimit := offset < l.retention.limit && l.cfg.AwaitsLimit // nothing was deleted before it; see keepFrom
	if raised || mayBeFirstLimit {
		l.dir.housekeeping.rechecks.add(l, time.Now())
	}
	l.retention.limit = offset
}

// keepFrom returns the offset from which retention must keep the records. Log.mu must be held.
func (r *retention) keepFrom() int64 {
	if r.log.cfg.AwaitsLimit && r.limit == math.MaxInt64 { // tiering has not set its limit yet
		return 0
	}
	return r.limit
}
