package lookup

import (
	"bytes"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/client/trace"
	"millrace/broker/queue/keyindex"
	"millrace/broker/queue/mark"
	"millrace/broker/queue/selector"
	"millrace/segment/batch"
)

// MayDescribe reports whether the caller may describe a topic or a group.
type MayDescribe func(of kmsg.ACLResourceType, name string) bool

// Trace answers a RecordQuery.
func (s *Service) Trace(ctx context.Context, topic string, q trace.RecordQuery, may MayDescribe) (a trace.RecordAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s.stats.traces.Add(1)
	if len(q.ShareGroups) > trace.MaxGroups {
		return a, fmt.Errorf("ask for at most %d groups: %w", trace.MaxGroups, kerr.InvalidRequest)
	}
	src, err := s.open(topic, q.Partition)
	if err != nil {
		return a, err
	}
	var content batch.Record // without the value, which share groups do not look at
	one := &search{source: src, low: q.Offset, cursor: min(q.Offset, src.end) + 1, limit: 1, matches: func(_ batch.Batch, r *batch.Record) bool {
		content = batch.Record{Key: bytes.Clone(r.Key), HeaderCount: r.HeaderCount, RawHeaders: bytes.Clone(r.RawHeaders)}
		return true
	}}
	if err := s.run(ctx, one); err != nil {
		return a, err
	}
	var h *hit
	if len(one.found) > 0 {
		h, a.Record = &one.found[0], &one.found[0].Record
	} else if deleted := q.Offset >= 0 && q.Offset < src.LogStartOffset(); !deleted || src.view {
		return a, fmt.Errorf("no record has offset %d: %w", q.Offset, kerr.OffsetOutOfRange)
	}
	if a.Delay, a.Next, err = s.delayOf(ctx, src, q, h); err != nil {
		return a, err
	}
	for _, group := range q.ShareGroups {
		// No share group reads a view, and those of its source are not the caller's concern.
		if src.view || !may(kmsg.ACLResourceTypeGroup, group) {
			return trace.RecordAnswer{}, kerr.GroupAuthorizationFailed
		}
		a.Groups = append(a.Groups, s.shareState(ctx, src, group, q.Offset, h, &content, may))
	}
	return a, nil
}

// delayOf returns the state of the delayed message that a record belongs to, if any. h is nil if the record is deleted; the
// message may then still wait in a copy. The latest mark decides, and without one the message waits.
func (s *Service) delayOf(ctx context.Context, src *source, q trace.RecordQuery, h *hit) (d *trace.Delay, next int64, err error) {
	original := q.Offset
	switch {
	case h == nil && !src.topic.Config.DelayUsed, h != nil && h.delay == nil:
		return nil, trace.Done, nil
	case h != nil && h.kind == mark.Released: // the story of a copy is that of one occurrence
		return &trace.Delay{State: trace.Released, Original: *h.Original, DueMs: h.dueMs, Cron: h.delay.Cron, Copy: &h.Offset, AtMs: h.TimestampMs}, trace.Done, nil
	case h != nil:
		d, original = h.delay, h.delay.Original
	}
	marks := &search{source: src, low: q.Offset + 1, cursor: q.Before, limit: 1, onlyMarks: true, matches: func(b batch.Batch, r *batch.Record) bool {
		m := mark.Read(b, r)
		return m.Kind != mark.None && m.Original == original
	}}
	marks.useIndex(keyindex.OfMarks(original))
	if err := s.run(ctx, marks); err != nil {
		return nil, 0, err
	}
	if len(marks.found) > 0 {
		return marks.found[0].delay, trace.Done, nil
	}
	if marks.next() != trace.Done && d != nil {
		d.State = trace.Unknown
	}
	return d, marks.next(), nil
}

func (s *Service) shareState(ctx context.Context, src *source, group string, offset int64, h *hit, r *batch.Record, may MayDescribe) trace.GroupState {
	g, err := s.opts.ShareState(ctx, group, src.Partition, offset, r)
	if err != nil {
		return trace.GroupState{Group: group, State: trace.Unknown, Note: err.Error()}
	}
	cfg := &s.opts.Image().GroupConfig(group).Share
	if h != nil && cfg.Filter != "" && (g.State == trace.Undelivered || g.State == trace.Finished) {
		filter, _ := selector.Parse(cfg.Filter) // nil after an error
		if outcome, _ := filter.Evaluate(r, h.TimestampMs, 1); outcome == selector.NoMatch {
			g.State = trace.Filtered
		}
	}
	switch {
	case cfg.DeadLetterTopic == "":
	case may(kmsg.ACLResourceTypeTopic, cfg.DeadLetterTopic):
		g.DeadLetterTopic = cfg.DeadLetterTopic
	case g.State == trace.Finished:
		g.Note = "unknown whether it was dead-lettered: no permission for the group's dead-letter topic"
	}
	g.Group = group
	return g
}
