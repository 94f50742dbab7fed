package share

import (
	"context"
	"math"

	"millrace/broker/api/readfilter"
	"millrace/broker/api/share/window"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment/batch"
)

// A Filter decides what the stored records are to share groups. Any goroutine may call it, also with partition.mu held, so only
// FindPurge may block.
type Filter interface {
	// GroupRules returns the rules of a group in a topic. previous is its last result for them, or nil. A result that differs from
	// previous discards the reads in progress.
	GroupRules(im *meta.Image, t *meta.Topic, group string, previous Rules) (Rules, error)
	// HasLevels reports whether the records of a topic differ in Rules.Level.
	HasLevels(*config.Topic) bool
	// FindPurge calls NotePurge if the log shows that the records before its start were purged. It may wait for the disk.
	FindPurge(context.Context, *replication.Partition)
}

// Rules are the readfilter.Rules of a share group.
type Rules interface {
	readfilter.Rules
	HidesNothing() bool
	// Kind returns what a record is to the group, or false if it is hidden for good. v is not Postponed. If v is the verdict on a whole
	// batch, rec is empty, here and in ExpiresMs.
	Kind(v readfilter.Verdict, b batch.Batch, rec *batch.Record, nowMs int64) (_ window.Kind, shown bool)
	// Level returns the window of a record. Higher levels are delivered first.
	Level(*batch.Record) int8
	// Expire reports whether records can expire, and ExpiresMs returns the last time at which one has not.
	Expire() bool
	ExpiresMs(b batch.Batch, rec *batch.Record) int64
}

// noFilter is the Filter, and the Rules, under which a group gets every record.
type noFilter struct{ readfilter.ShowAll }

func (noFilter) GroupRules(*meta.Image, *meta.Topic, string, Rules) (Rules, error) {
	return noFilter{}, nil
}
func (noFilter) HasLevels(*config.Topic) bool                      { return false }
func (noFilter) FindPurge(context.Context, *replication.Partition) {}
func (noFilter) HidesNothing() bool                                { return true }
func (noFilter) Level(*batch.Record) int8                          { return 0 }
func (noFilter) Expire() bool                                      { return false }
func (noFilter) ExpiresMs(batch.Batch, *batch.Record) int64        { return math.MaxInt64 }

func (noFilter) Kind(readfilter.Verdict, batch.Batch, *batch.Record, int64) (window.Kind, bool) {
	return window.Deliverable, true
}
