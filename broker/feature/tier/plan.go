package tier

import (
	"time"

	"millrace/broker/base/config"
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
)

const (
	maxObjectBytes = 64 << 20
	// The records of a partition are uploaded when they are this old, unless its configs say otherwise.
	defaultLagMs = 5 * 60_000
)

// view is what a leader knows when it decides. It has no clock.
type view struct {
	sharedView
	pointer        state.Pointer
	config         *config.Topic
	tiered, copies bool // see state.IsTiered and state.Copies
	// Of the log. settled means that the high watermark has reached its end at the election.
	localStart, lastStable, held int64
	settled                      bool
	// The stable records beyond the pointer, and how long the first has been seen.
	lagBytes, lagMs int64
	flushing        bool // a backup waits for the partition
	failing         bool // the last upload has failed
}

// sharedView is the part of a view that all partitions of a broker have in common.
type sharedView struct {
	now          time.Time
	owner        state.Owner
	writable     bool  // the store is this cluster's
	hasBackups   bool  // or one is pending
	sweepRequest int64 // see sweepRequestOf
	expiryMs     int64
	objectBytes  int64
}

// step is something that a leader does with its pointer.
type step int

// The steps before uploading need only the controller.
const (
	idle          step = iota
	endingRestore      // the replicas have the restored records
	emptying           // nothing needs the objects
	serving            // tiered storage has been turned on
	skipping           // the log has lost records to retention while they were not being uploaded
	uploading          // one object
	flushing           // likewise, for a backup
	expiring           // objects that are deleted or beyond retention
	rewriting          // objects that are borrowed or have an old key
	repairing          // objects that are suspect
)

// isUpkeep reports whether new records can be uploaded although the step fails.
func (s step) isUpkeep() bool { return s >= expiring }

func (s step) readsObjects() bool { return s >= rewriting }

// modeStep returns the step that must come before any other, or idle.
func (v view) modeStep() step {
	switch p := v.pointer; {
	case p.Restoring && v.settled:
		return endingRestore
	case p.Restoring:
	case p.Serves && !v.tiered && !v.keepsMode() && (tierconfig.Of(v.config).DeleteOnDisable || !p.HasRecords()):
		return emptying
	case p.Serves && !p.HasRecords() && p.End < v.localStart && (v.copies || v.flushing):
		return skipping
	case p.Serves:
	case p.Manifest != "" && !v.isReusable():
		return emptying
	case v.keepsMode():
	case v.copies && (p.Manifest != "" || p.Start > v.localStart):
		return emptying
	case v.copies:
		return serving
	}
	return idle
}

// keepsMode reports whether a flush must end before tiering is turned on or off. It would begin again each time, so a user who
// changed the config again and again would stop all backups.
func (v view) keepsMode() bool {
	return v.flushing && v.writable && !v.failing && v.pointer.Suspect.IsEmpty()
}

// isReusable reports whether the next backup can use the objects of a pointer that does not serve. If not, it uploads the log again.
func (v view) isReusable() bool {
	return v.hasBackups && v.pointer.Suspect.IsEmpty() && (v.pointer.Key == v.owner.Key || v.owner.Key == "")
}

// steps returns those that are due, in order.
func (v view) steps() (due []step) {
	if s := v.modeStep(); s != idle {
		return []step{s}
	}
	p := v.pointer
	switch {
	case p.Restoring || !v.writable:
		return nil
	case v.flushing && p.Suspect.IsEmpty():
		due = append(due, flushing)
	case v.uploadDue():
		due = append(due, uploading)
	}
	oldest := format.Summary{Extent: format.Extent{Next: p.Oldest.Next}, TimeMs: p.Oldest.TimeMs}
	if p.Objects > 0 && (oldest.Next <= p.Start || v.expired(oldest, p.Bytes-p.Oldest.Bytes)) {
		due = append(due, expiring)
	}
	if !p.Suspect.IsEmpty() {
		due = append(due, repairing)
	} else if p.Objects > 0 && p.Key != v.owner.Key {
		due = append(due, rewriting)
	}
	return due
}

func (v view) uploadDue() bool {
	return v.copies && v.pointer.Serves && max(v.pointer.End, v.localStart) < v.lastStable && (v.lagMs >= v.maxLagMs() || v.lagBytes >= v.maxLagBytes())
}

func (v view) maxLagMs() int64 {
	switch c := tierconfig.Of(v.config); {
	case c.CopyLagMs > 0:
		return c.CopyLagMs
	case c.LocalRetentionMs >= 0:
		return min(max(c.LocalRetentionMs, tierconfig.MinLagMs), defaultLagMs)
	}
	return defaultLagMs
}

func (v view) maxLagBytes() int64 {
	switch c := tierconfig.Of(v.config); {
	case c.CopyLagBytes > 0:
		return min(c.CopyLagBytes, v.maxObjectBytes())
	case c.LocalRetentionBytes >= 0:
		return min(max(c.LocalRetentionBytes, format.ChunkBytes), v.maxObjectBytes())
	}
	return v.maxObjectBytes()
}

// maxObjectBytes is at most segment.bytes for tiered records, so that retention is as exact as it is without a store.
func (v view) maxObjectBytes() int64 {
	if !v.pointer.Serves {
		return v.objectBytes
	}
	return min(v.objectBytes, max(int64(v.config.SegmentBytes), format.ChunkBytes))
}

// beyondRetention reports whether retention would delete the oldest objects, after which the store would have the remaining bytes.
// Each offset counts once, whether the log has it too or not.
func (v view) beyondRetention(s format.Summary, remaining int64) bool {
	c := v.config
	if !v.pointer.Serves || !c.Delete || c.CopiedBy != "" || v.expiryMs == 0 { // a mirror follows the log start offset of its source
		return false
	}
	return c.RetentionMs >= 0 && v.expiryMs-s.TimeMs > c.RetentionMs || c.RetentionBytes >= 0 && remaining+v.lagBytes >= c.RetentionBytes
}

// expired is beyondRetention for objects that no hold keeps.
func (v view) expired(s format.Summary, remaining int64) bool {
	return s.Next <= v.held && v.beyondRetention(s, remaining)
}

// mergeSinceMs bounds the time that one object spans, as segment.ms does for a segment.
func (v view) mergeSinceMs(nowMs int64) int64 {
	if c := v.config; c.RetentionMs >= 0 {
		return nowMs - min(c.SegmentMs, c.RetentionMs/4)
	}
	return nowMs - v.config.SegmentMs
}
