package share

import (
	"fmt"

	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/broker/queue/visible"
	"millrace/broker/selector"
	"millrace/broker/share/window"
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

	topic  visible.Rules
	filter *selector.Selector
	// others has the filters of the other groups that the topic waits for. It is nil unless a record that none matches gets a dead letter.
	others *[]*selector.Selector
	texts  string // of all those filters, quoted
}

// maxOtherFilterBytes bounds the texts of recordRules.others. Leaving a filter out only causes more dead letters.
const maxOtherFilterBytes = 4 * selector.MaxBytes

// Configure applies the configs of the topic, and of the groups. It fails if this release cannot parse share.filter.
func (r *recordRules) Configure(im *meta.Image, t *meta.Topic, name string) (err error) {
	topic, group := t.Config, &im.GroupConfig(name).Share
	r.topic, r.Priority, r.Keys = visible.Of(topic), byPriority(topic, group), group.Ordered
	r.TTLEnds = r.topic.Expire() && group.RetryBackoff > 0
	others, keepsUnwanted := otherFilters(im, t, name)
	texts := fmt.Sprintf("%q %q %t", group.Filter, others, keepsUnwanted)
	if texts == r.texts {
		return nil
	}
	r.filter, r.others, r.texts = nil, nil, texts
	if group.Filter == "" {
		return nil
	}
	if keepsUnwanted {
		r.others = new([]*selector.Selector)
	}
	for _, text := range others {
		if filter, err := selector.Parse(text); err == nil {
			*r.others = append(*r.others, filter)
		}
	}
	r.filter, err = selector.Parse(group.Filter)
	return err
}

// otherFilters returns the filters of the other groups in retention.consumed.groups. It reports false if the group writes no dead
// letters for what its own filter excludes: it has no topic for them, it deletes no records, or another group takes every record.
func otherFilters(im *meta.Image, t *meta.Topic, name string) (texts []string, keepsUnwanted bool) {
	if !limits(im, name, t).DeadLetters || !t.KeepsFor(name) {
		return nil, false
	}
	size := 0
	for _, other := range t.Config.ConsumedGroups {
		switch text := im.GroupConfig(other).Share.Filter; {
		case text == "":
			return nil, false
		case other != name && size+len(text) <= maxOtherFilterBytes:
			texts, size = append(texts, text), size+len(text)
		}
	}
	return texts, true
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
	v, work := r.topic.WithFilter(r.filter).Record(d, b, rec, nowMs)
	if v != visible.Filtered || r.others == nil {
		return v, work
	}
	v, steps := d.FilterForOthers(*r.others, b, rec)
	return v, work + steps
}

// kind returns what a record is to the group, or false if it is hidden for good. v is from judge, and is not visible.Postponed.
func (r *recordRules) kind(v visible.Verdict, b batch.Batch, rec *batch.Record, nowMs int64) (_ window.Kind, shown bool) {
	switch v {
	case visible.Filtered: // it may be a retry
		if nowMs > r.topic.ExpiresMs(b, rec) {
			return window.FilteredPastTTL, true
		}
		return window.Filtered, true
	case visible.Unwanted:
		if nowMs > r.topic.ExpiresMs(b, rec) {
			return window.PastTTL, true
		}
		return window.Unwanted, true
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
