package queues

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/trace"
	"millrace/tools/client/content"
	"millrace/tools/client/display"
)

// Story is what has happened to a record.
type Story struct {
	*Facts
	Found  *Found // nil if retention has deleted the record
	Events []Event
}

// Event is a step of a Story in words. The steps of the record come first, and then one for each group.
type Event struct {
	Time    time.Time // zero if it is not known; in the future for the end of a wait
	Outlook Outlook
	Title   string
	Detail  string
	Group   string      // if the event is about one
	Related *kgo.Record // without content; another record that the event is about
}

// Outlook says whether an event brings a record closer to its consumers.
type Outlook int

const (
	Neutral Outlook = iota
	Done
	Pending
	Failed
)

// Trace needs the right to read the topic. It shows the groups that the caller may describe. The error wraps
// kerr.OffsetOutOfRange if the partition has no such record.
func Trace(ctx context.Context, client *kgo.Client, topic string, partition int32, offset int64) (Story, error) {
	traced, err := AskFacts(ctx, client, topic, partition, offset)
	if err != nil {
		return Story{}, err
	}
	s := Story{Facts: traced}
	if traced.Record != nil {
		s.Found = new(newFound(s.Topic, traced.Record))
	}
	s.addStorage()
	if s.Delay != nil {
		s.addDelay(s.Delay)
	}
	if s.Record != nil && s.Record.State == trace.Expired {
		s.Events = append(s.Events, Event{Outlook: Failed, Title: "Expired", Detail: "its time to live has passed, so it is no longer delivered"})
	}
	for _, g := range s.Groups {
		s.Events = append(s.Events, groupEvent(g))
	}
	return s, nil
}

// Waits reports whether the record belongs to a message that can be cancelled.
func (s Story) Waits() bool { return s.Delay != nil && s.Delay.State == trace.Waiting }

// JSON returns the story as an object.
func (s Story) JSON(l *content.Listing) any {
	var record json.RawMessage
	if s.Found != nil {
		record = s.Found.json(l)
	}
	return struct {
		*Facts
		Record json.RawMessage `json:"record"`
	}{s.Facts, record}
}

// at returns the record at another offset of the story's partition, or nil for the story's own.
func (s *Story) at(offset int64) *kgo.Record {
	if offset == s.Offset {
		return nil
	}
	return &kgo.Record{Topic: s.Topic, Partition: s.Partition, Offset: offset}
}

func (s *Story) addStorage() {
	e := Event{Outlook: Done, Title: "Stored", Detail: fmt.Sprintf("at offset %d of partition %d", s.Offset, s.Partition)}
	switch {
	case s.Delay != nil && s.Delay.Original != s.Offset:
		e.Detail, e.Related = fmt.Sprintf("as a delayed message at offset %d of partition %d", s.Delay.Original, s.Partition), s.at(s.Delay.Original)
	case s.Record == nil:
		e.Detail += ", and since deleted"
	default:
		e.Time = timeOf(s.Record.TimestampMs)
	}
	s.Events = append(s.Events, e)
	switch {
	case s.Record == nil:
	case s.Record.State == trace.Aborted:
		s.Events = append(s.Events, Event{Outlook: Failed, Title: "Aborted", Detail: "its transaction was aborted"})
	case s.Record.State == trace.Uncommitted:
		s.Events = append(s.Events, Event{Outlook: Pending, Title: "Uncommitted", Detail: "it is in or after an open transaction"})
	}
}

func (s *Story) addDelay(d *trace.Delay) {
	if d.Copy != nil {
		e := Event{Outlook: Done, Title: "Released", Detail: fmt.Sprintf("consumers get the copy at offset %d", *d.Copy), Related: s.at(*d.Copy)}
		if d.State != trace.Cancelled {
			e.Time = timeOf(d.AtMs)
		}
		s.Events = append(s.Events, e)
	}
	switch {
	case d.State == trace.Cancelled:
		s.Events = append(s.Events, Event{Time: timeOf(d.AtMs), Title: "Cancelled", Detail: "it is not released any more"})
	case d.State == trace.Waiting && d.Cron != "":
		s.Events = append(s.Events, Event{Time: timeOf(d.DueMs), Outlook: Pending, Title: "Waiting", Detail: "it recurs on the schedule " + d.Cron})
	case d.State == trace.Waiting:
		s.Events = append(s.Events, Event{Time: timeOf(d.DueMs), Outlook: Pending, Title: "Waiting", Detail: "it is released at this time"})
	case d.State == trace.Unknown:
		s.Events = append(s.Events, Event{Time: timeOf(d.DueMs), Title: "Due", Detail: "whether it was released is unknown"})
	}
}

// groupEvents has the words for each state of a record in a group.
var groupEvents = map[string]Event{
	trace.Committed:    {Outlook: Done, Title: "Committed", Detail: "the group's offset is past it"},
	trace.NotCommitted: {Outlook: Pending, Title: "Not committed", Detail: "the group's offset has not passed it"},
	trace.Undelivered:  {Outlook: Pending, Title: "Undelivered", Detail: "no member has had it yet"},
	trace.Available:    {Outlook: Pending, Title: "Available", Detail: "it is delivered again"},
	trace.Acquired:     {Outlook: Pending, Title: "Acquired", Detail: "a member holds it until this time"},
	trace.Backoff:      {Outlook: Pending, Title: "Backing off", Detail: "it is delivered again at this time"},
	trace.Blocked:      {Outlook: Pending, Title: "Blocked", Detail: "it waits for earlier messages with its key"},
	trace.Archiving:    {Outlook: Failed, Title: "Given up", Detail: "its dead letter is being written"},
	trace.Accepted:     {Outlook: Done, Title: "Accepted", Detail: "a member has processed it"},
	trace.GivenUp:      {Outlook: Failed, Title: "Given up", Detail: "no dead letter keeps it"},
	trace.Deleted:      {Outlook: Failed, Title: "Deleted", Detail: "the topic deleted it before the group had finished it"},
	trace.TimedOut:     {Outlook: Failed, Title: "Expired", Detail: "its time to live passed before a member accepted it"},
	trace.Purged:       {Title: "Purged", Detail: "the queue was purged before a member accepted it"},
	trace.PassedOver:   {Title: "Passed over", Detail: "it was not for delivery, like an aborted record or the original of a delayed message"},
	trace.Finished:     {Title: "Finished", Detail: "the group no longer knows how"},
	trace.Filtered:     {Title: "Filtered out", Detail: "the group's share.filter does not match"},
	trace.DeadLettered: {Outlook: Failed, Title: "Dead-lettered"},
}

// giveUpReasons has the words for trace.GroupState.Reason.
var giveUpReasons = map[string]string{
	"rejected":         "a member rejected it",
	"delivery_limit":   "it reached the delivery limit",
	"dead_letter_loop": "it had been in the dead-letter topic before, or in too many others",
	"unreadable":       "it could not be read for its dead letter",
	"expired":          "its time to live passed",
	"filtered":         "it did not match the filter",
}

func groupEvent(g trace.GroupState) Event {
	e := cmp.Or(groupEvents[g.State], Event{Title: "Unknown"})
	e.Group, e.Time = g.Group, timeOf(g.UntilMs)
	details := []string{e.Detail}
	if d := g.DeadLetter; d != nil {
		e.Time, e.Related = timeOf(d.TimestampMs), &kgo.Record{Topic: d.Topic, Partition: d.Partition, Offset: d.Offset}
		details = append(details, fmt.Sprintf("at offset %d of %s-%d", d.Offset, d.Topic, d.Partition), strings.TrimSuffix(d.Reason, "."))
	} else {
		details = append(details, cmp.Or(giveUpReasons[g.Reason], g.Reason))
	}
	if g.Deliveries > 0 {
		details = append(details, display.Plural(g.Deliveries, "attempt"))
	}
	e.Detail = strings.Join(slices.DeleteFunc(append(details, g.Note), func(text string) bool { return text == "" }), "; ")
	return e
}

func timeOf(ms int64) time.Time {
	if ms <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}
