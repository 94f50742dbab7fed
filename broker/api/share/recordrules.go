package share

import (
	"slices"

	"millrace/broker/api/share/window"
	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/feature/queue/visible"
	"millrace/broker/meta"
	"millrace/segment/batch"
)

// recordRules hold the configs that decide what a record is to a group. They are comparable.
type recordRules struct {
	// Priority means that the group is served by priority.
	Priority bool
	// Keys means that the group is ordered by key.
	Keys bool
	// Levels means that the priority of each record is needed. The caller sets it.
	Levels bool
	// TTLEnds means that records can expire during a back-off.
	TTLEnds bool

	topic      visible.Rules
	filter     *selector.Selector
	filterText string
	// keepsExcluded means that a record which the filter excludes gets a dead letter.
	keepsExcluded bool
}

// Configure applies the configs of the topic, and of the group with the given name. It fails if this release cannot parse share.filter.
func (r *recordRules) Configure(im *meta.Image, t *meta.Topic, name string) (err error) {
	topic, group := t.Config, &im.GroupConfig(name).Share
	r.topic, r.Priority, r.Keys = visible.Of(topic), byPriority(topic, group), group.Ordered
	r.TTLEnds = r.topic.Expire() && group.RetryBackoff > 0
	r.keepsExcluded = t.KeepsFor(name) && !leavesExcludedToAnother(im, t, name)
	filter := group.Filter
	if filter == r.filterText {
		return nil
	}
	var parsed *selector.Selector
	if filter != "" {
		if parsed, err = selector.Parse(filter); err != nil {
			return err
		}
	}
	r.filter, r.filterText = parsed, filter
	return nil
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

// byPriority reports whether the group consumes the topic by priority.
func byPriority(topic *config.Topic, group *config.ShareGroup) bool {
	return topic.Features.Has(config.FeaturePriority) && !group.Ordered
}

// HeadersSuffice reports whether all records are alike to the group, so that no scanner is needed.
func (r *recordRules) HeadersSuffice() bool {
	return !r.Levels && !r.Keys && r.filter == nil && r.topic.HidesNothing()
}

// judge returns the verdict of the topic's rules and the filter. work is as in visible.Rules.Record.
func (r *recordRules) judge(d *visible.Decoder, b batch.Batch, rec *batch.Record, nowMs int64) (_ visible.Verdict, work int) {
	return r.topic.WithFilter(r.filter).Record(d, b, rec, nowMs)
}

// kind returns what a record is to the group, or false if it is hidden for good. v is from judge, and is not visible.Postponed.
func (r *recordRules) kind(v visible.Verdict, b batch.Batch, rec *batch.Record, nowMs int64) (_ window.Kind, shown bool) {
	switch v {
	case visible.Filtered: // it may be a retry
		switch expired := nowMs > r.topic.ExpiresMs(b, rec); {
		case r.keepsExcluded && expired:
			return window.PastTTL, true
		case r.keepsExcluded:
			return window.Excluded, true
		case expired:
			return window.FilteredPastTTL, true
		}
		return window.Filtered, true
	case visible.Undecided: // it is delivered, because a record that is passed over may be deleted
		if nowMs > r.topic.ExpiresMs(b, rec) {
			return window.PastTTL, true
		}
		return window.Deliverable, true
	}
	return kindOf(v)
}

func kindOf(v visible.Verdict) (window.Kind, bool) {
	if v == visible.Expired {
		return window.PastTTL, true
	}
	return window.Deliverable, v == visible.Visible
}
