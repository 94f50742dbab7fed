package queues

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/trace"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// Trace returns the story of a record. It needs Read on the topic. The error wraps kerr.OffsetOutOfRange if the partition
// has not reached the offset, if no record has it, or if the topic is a view that does not show the record.
func Trace(ctx context.Context, client *kgo.Client, topic string, partition int32, offset int64) (Story, error) {
	t, err := LeadersOf(ctx, client, topic)
	if err != nil {
		return Story{}, err
	}
	a := trace.RecordAnswer{Next: trace.Newest}
	for deadline := time.Now().Add(searchFor); a.Next != trace.Done && time.Now().Before(deadline); {
		q := trace.RecordQuery{Partition: partition, Offset: offset, Before: a.Next}
		if a, err = AskLeader(ctx, t, partition, trace.RecordCall, q); err != nil {
			return Story{}, err
		}
	}
	s := Story{Topic: topic, Partition: partition, Offset: offset, Delay: a.Delay, Groups: []trace.GroupState{}}
	if a.Record != nil {
		s.Found = new(newFound(topic, a.Record))
	}
	if a.Next != trace.Done {
		s.Notes = append(s.Notes, "the search for a release or a cancellation ran out of time; the feature index makes it fast")
	}
	if s.Delay == nil {
		tracer{client, t, &s, offset}.addGroups(ctx)
	} else if s.Delay.Copy != nil {
		tracer{client, t, &s, *s.Delay.Copy}.addGroups(ctx)
	}
	s.addEvents()
	return s, ctx.Err()
}

// tracer adds the groups to a story. A failure leaves a note.
type tracer struct {
	client *kgo.Client
	topic  *Leaders
	story  *Story
	offset int64 // at which groups get the record
}

func (t tracer) addGroups(ctx context.Context) {
	s := t.story
	listed, err := admin.ListGroups(ctx, t.client)
	groups, describeErr := admin.DescribeGroups(ctx, t.client, admin.GroupNames(listed)...)
	if err := cmp.Or(err, describeErr); err != nil {
		s.Notes = append(s.Notes, "groups may be missing: "+err.Error())
	}
	var sharing []trace.GroupState
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		g := groups[name]
		state := trace.GroupState{Group: name, Type: g.Type, State: trace.NotCommitted}
		if committed := g.Lookup(s.Topic, s.Partition).Committed; committed != display.None {
			state.Position = new(int64(committed))
		}
		switch {
		case g.Err != nil:
			s.Notes = append(s.Notes, "group "+name+" could not be read: "+g.Err.Error())
		case !slices.Contains(g.Topics(), s.Topic):
		case g.Type == admin.ShareGroup:
			sharing = append(sharing, state)
		default:
			if state.Position != nil && *state.Position > t.offset {
				state.State = trace.Committed
			}
			s.Groups = append(s.Groups, state)
		}
	}
	deadline := time.Now().Add(searchFor)
	for some := range slices.Chunk(sharing, trace.MaxGroups) {
		for _, g := range t.askShareGroups(ctx, some) {
			if g.DeadLetterTopic != "" && (g.State == trace.DeadLettered || g.State == trace.Finished || g.State == trace.Filtered) {
				t.findDeadLetter(ctx, &g, deadline)
			}
			s.Groups = append(s.Groups, g)
		}
	}
}

// askShareGroups completes the states of share groups, which the partition's leader has.
func (t tracer) askShareGroups(ctx context.Context, groups []trace.GroupState) []trace.GroupState {
	q := trace.RecordQuery{Partition: t.story.Partition, Offset: t.offset}
	for _, g := range groups {
		q.ShareGroups = append(q.ShareGroups, g.Group)
	}
	a, err := AskLeader(ctx, t.topic, q.Partition, trace.RecordCall, q)
	if err == nil && len(a.Groups) != len(groups) {
		err = extension.ErrUnsupported
	}
	for i, g := range groups {
		if err != nil {
			groups[i].State, groups[i].Note = trace.Unknown, err.Error()
			continue
		}
		groups[i] = a.Groups[i]
		groups[i].Type, groups[i].Position = g.Type, g.Position
	}
	return groups
}

func (t tracer) findDeadLetter(ctx context.Context, g *trace.GroupState, deadline time.Time) {
	unknown := "unknown whether it was dead-lettered: "
	if g.State == trace.DeadLettered {
		unknown = "unknown where its dead letter is: "
	}
	q := FindQuery{Topic: g.DeadLetterTopic, Limit: 1, Headers: []string{
		fmt.Sprintf("%soffset=%d", errorPrefix, t.offset),
		fmt.Sprintf("%spartition=%d", errorPrefix, t.story.Partition),
		errorPrefix + "topic=" + t.story.Topic,
		errorPrefix + "group=" + g.Group,
	}}
	for time.Now().Before(deadline) {
		page, err := Find(ctx, t.client, q)
		if err != nil {
			g.Note = unknown + err.Error()
			return
		}
		if len(page.Records) > 0 {
			r := page.Records[0]
			g.State, g.Note = trace.DeadLettered, ""
			g.DeadLetter = &trace.DeadLetter{Topic: q.Topic, Partition: r.Partition, Offset: r.Offset, TimestampMs: r.Timestamp.UnixMilli()}
			for _, h := range r.Headers {
				switch h.Key {
				case reasonHeader:
					g.DeadLetter.Reason = string(h.Value)
				case attemptsHeader:
					g.Deliveries, _ = strconv.Atoi(string(h.Value))
				}
			}
			return
		}
		if q.Cursor = page.Cursor; q.Cursor == "" {
			return
		}
	}
	g.Note = unknown + "the search of " + q.Topic + " ran out of time"
}
