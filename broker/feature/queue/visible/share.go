package visible

import (
	"context"
	"slices"

	"millrace/broker/api/readfilter"
	"millrace/broker/api/share"
	"millrace/broker/api/share/window"
	"millrace/broker/base/config"
	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/mark"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// groupRules implements share.Rules.
type groupRules struct {
	readRules
	filterText string
	// keepsExcluded means that a record which the filter excludes gets a dead letter.
	keepsExcluded bool
}

// GroupRules fails if this release cannot parse share.filter.
func (f *Filter) GroupRules(im *meta.Image, t *meta.Topic, group string, previous share.Rules) (_ share.Rules, err error) {
	r := groupRules{
		readRules: readRules{Of(t.Config), f.Schemas}, filterText: im.GroupConfig(group).Share.Filter,
		keepsExcluded: t.KeepsFor(group) && !leavesExcludedToAnother(im, t, group),
	}
	if was, _ := previous.(groupRules); was.filterText == r.filterText {
		r.filter = was.filter // selectors are compared by address
	} else if r.filterText != "" {
		r.filter, err = selector.Parse(r.filterText)
	}
	return r, err
}

// leavesExcludedToAnother reports whether another listed group is certain to deliver or dead-letter the records that this group excludes.
// A filter that matches them now is no evidence, because its group may have passed them under an earlier one. The absence of a filter is,
// because the controller refuses to remove one.
func leavesExcludedToAnother(im *meta.Image, t *meta.Topic, group string) bool {
	if t.IsQueue() {
		return group != t.Name
	}
	return slices.ContainsFunc(t.Config.ConsumedGroups, func(other string) bool {
		return other != group && im.GroupConfig(other).Share.Filter == ""
	})
}

func (r groupRules) Kind(v readfilter.Verdict, b batch.Batch, rec *batch.Record, nowMs int64) (_ window.Kind, shown bool) {
	switch v {
	case readfilter.Filtered: // it may be a retry
		switch expired := nowMs > r.ExpiresMs(b, rec); {
		case r.keepsExcluded && expired:
			return window.PastTTL, true
		case r.keepsExcluded:
			return window.Excluded, true
		case expired:
			return window.FilteredPastTTL, true
		}
		return window.Filtered, true
	case readfilter.Undecided: // it is delivered, because a record that is passed over may be deleted
		if nowMs > r.ExpiresMs(b, rec) {
			return window.PastTTL, true
		}
		return window.Deliverable, true
	case readfilter.Expired:
		return window.PastTTL, true
	}
	return window.Deliverable, v == readfilter.Visible
}

func (groupRules) Level(rec *batch.Record) int8 { return header.Read(rec).Priority }

// HasLevels reports whether a topic has priorities.
func (*Filter) HasLevels(c *config.Topic) bool {
	return queueconfig.Of(c).Features.Has(queueconfig.FeaturePriority)
}

// FindPurge notes a purge if the log begins with its mark. Another leader or an earlier process may have made that purge. After
// a read error the purged records are reported as deleted, which only causes a false warning. FindPurge waits for the disk.
func (f *Filter) FindPurge(ctx context.Context, replica *replication.Partition) {
	start := replica.LogStartOffset()
	t := f.Image().TopicByID(replica.TopicID)
	if t == nil || !t.Config.DefersRecords || replica.PurgedBelow() == start || start < replica.Log().LogStartOffset() {
		return
	}
	slot := f.Slots.ForNode(ctx)
	defer slot.Release()
	first := segment.BatchOptions{Offset: start, UpTo: replica.LogEndOffset(), MaxBytes: 1, Slot: &slot}
	_ = replica.Batches(first, func(b batch.Batch) error {
		if mark.IsPurge(b) {
			replica.NotePurge(b.BaseOffset())
		}
		return nil
	})
}
