package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share"
	"millrace/broker/api/share/outcome"
	"millrace/broker/feature/queue/lookup/keyindex"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/trace"
	"millrace/net/server"
	"millrace/segment/batch"
)

// Trace answers a RecordQuery.
func (s *Service) Trace(c server.Client, topic string, q trace.RecordQuery) (a trace.RecordAnswer, err error) {
	ctx, cancel := context.WithTimeout(c.Context(), requestTimeout)
	defer cancel()
	s.stats.traces.Add(1)
	if len(q.ShareGroups) > trace.MaxGroups {
		return a, fmt.Errorf("ask for at most %d groups: %w", trace.MaxGroups, kerr.InvalidRequest)
	}
	src, err := s.open(c, topic, q.Partition)
	if err != nil {
		return a, err
	}
	var content sharing
	may := s.opts.Authorizer.Describable(c)
	// No share group reads a view, and those of its source are not the caller's concern.
	groups := slices.DeleteFunc(slices.Clone(q.ShareGroups), func(g string) bool { return src.view || !may(kmsg.ACLResourceTypeGroup, g) })
	var one *search
	for again := true; again; again = content.Awaited != nil && src.await(ctx, content.Awaited) {
		content = sharing{}
		one = &search{source: src, low: q.Offset, cursor: min(q.Offset, src.end) + 1, limit: 1, matches: func(b batch.Batch, r *batch.Record) bool {
			content = src.sharingOf(s.opts.Image(), b, r, groups)
			return true
		}}
		if err := s.run(ctx, one); err != nil {
			return a, err
		}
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
	if len(groups) < len(q.ShareGroups) {
		return trace.RecordAnswer{}, kerr.GroupAuthorizationFailed
	}
	for _, group := range groups {
		a.Groups = append(a.Groups, s.shareState(ctx, src, group, q.Offset, content))
	}
	return a, nil
}

// delayOf returns the state of the delayed message that a record belongs to, if any. h is nil if the record is deleted; the
// message may then still wait in a copy. The latest mark decides, and without one the message waits.
func (s *Service) delayOf(ctx context.Context, src *source, q trace.RecordQuery, h *hit) (d *trace.Delay, next int64, err error) {
	original := q.Offset
	switch {
	case h == nil && !src.topic.Config.DefersRecords, h != nil && h.Delay == nil:
		return nil, trace.Done, nil
	case h != nil && h.Occurrence() != nil:
		return h.Occurrence(), trace.Done, nil
	case h != nil:
		d, original = h.Delay, h.Delay.Original
	}
	marks := &search{source: src, low: q.Offset + 1, cursor: q.Before, limit: 1, onlyMarks: true, matches: func(b batch.Batch, r *batch.Record) bool {
		return isMarkOf(b, r, original)
	}}
	marks.useIndex(keyindex.OfMarks(original))
	if err := s.run(ctx, marks); err != nil {
		return nil, 0, err
	}
	if len(marks.found) > 0 {
		return marks.found[0].Delay, trace.Done, nil
	}
	if marks.next() != trace.Done && d != nil {
		d.State = trace.Unknown
	}
	return d, marks.next(), nil
}

func (s *Service) shareState(ctx context.Context, src *source, group string, offset int64, r sharing) trace.GroupState {
	priority := 0
	if t := s.opts.Image().TopicByID(src.TopicID); t != nil && queueconfig.Of(t.Config).Features.Has(queueconfig.FeaturePriority) {
		priority = int(r.Priority)
	}
	status, err := s.opts.Shares.Describe(ctx, group, src.Partition, offset, priority)
	if errors.Is(err, share.ErrNoState) {
		status = share.RecordStatus{State: trace.Undelivered}
	} else if err != nil {
		return trace.GroupState{Group: group, State: trace.Unknown, Note: err.Error()}
	}
	g := trace.GroupState{Group: group, State: status.State, Deliveries: int(status.Deliveries)}
	if !status.Until.IsZero() {
		g.UntilMs = status.Until.UnixMilli()
	}
	if g.State == trace.Finished {
		g.State, g.Reason, g.Note = describeOutcome(status.Outcome, status.Certainty)
	} else if g.State == trace.Archiving && status.Obstacle != nil {
		g.Note = "it waits: " + status.Obstacle.Error()
	} else if g.State == trace.Blocked {
		g.Note = fmt.Sprintf("the oldest is at offset %d", status.Blocker)
	}
	cfg := &s.opts.Image().GroupConfig(group).Share
	if r.Filtered[group] && (g.State == trace.Undelivered || g.State == trace.Finished) {
		g.State, g.Note = trace.Filtered, ""
	}
	switch {
	case cfg.DeadLetterTopic == "":
	case s.opts.Authorizer.Permits(src.client, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, cfg.DeadLetterTopic):
		g.DeadLetterTopic = cfg.DeadLetterTopic
	case g.State == trace.Finished && status.Certainty == outcome.Unknown:
		g.Note = "unknown whether it was dead-lettered: no permission for the group's dead-letter topic"
	}
	return g
}

const maybeAccepted = "it may have been accepted before, if it had a higher priority than the records that were waiting"

// finishedStates has the outcomes with which a record was not given up.
var finishedStates = map[outcome.Outcome]struct{ state, note string }{
	outcome.Accepted:          {trace.Accepted, ""},
	outcome.Deleted:           {trace.Deleted, ""},
	outcome.DeletedOrAccepted: {trace.Deleted, maybeAccepted},
	outcome.Expired:           {trace.TimedOut, ""},
	outcome.Purged:            {trace.Purged, ""},
	outcome.PurgedOrAccepted:  {trace.Purged, maybeAccepted},
	outcome.Filtered:          {trace.Filtered, ""},
	outcome.PassedOver:        {trace.PassedOver, ""},
}

// describeOutcome returns the fields of a trace.GroupState for a finished record.
func describeOutcome(r outcome.Range, certainty outcome.Certainty) (state, reason, note string) {
	switch {
	case certainty == outcome.Unknown:
		return trace.Finished, "", ""
	case certainty == outcome.NotGivenUp:
		return trace.Finished, "", "it was not given up, but may have expired or been purged or passed over"
	case r.Kept():
		return trace.DeadLettered, r.Outcome.String(), ""
	case r.DeadLetter:
		note = "its dead letter lacks the record's content"
	}
	if d, ok := finishedStates[r.Outcome]; ok {
		return d.state, "", cmp.Or(d.note, note)
	}
	return trace.GivenUp, r.Outcome.String(), note
}
