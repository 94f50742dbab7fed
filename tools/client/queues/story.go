package queues

import (
	"cmp"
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
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    int64        `json:"offset"`
	Found     *Found       `json:"-"`               // nil if retention has deleted the record
	Delay     *trace.Delay `json:"delay,omitempty"` // for a delayed message and for its copies
	// Groups has the groups that read the partition and that the caller may describe. For a delayed message they are about
	// its released copy, and empty until there is one.
	Groups []trace.GroupState `json:"groups"`
	Notes  []string           `json:"notes,omitempty"` // what is missing from the story, and why
	Events []Event            `json:"-"`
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

// addEvents puts the other fields into words.
func (s *Story) addEvents() {
	s.addStorage()
	if s.Delay != nil {
		s.addDelay(s.Delay)
	}
	if s.Found != nil && s.Found.State == string(trace.Expired) {
		s.Events = append(s.Events, Event{Outlook: Failed, Title: "Expired", Detail: "its time to live has passed, so it is no longer delivered"})
	}
	for _, g := range s.Groups {
		s.Events = append(s.Events, groupEvent(g))
	}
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
		Story
		Record json.RawMessage `json:"record"`
	}{s, record}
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
	case s.Found == nil:
		e.Detail += ", and since deleted"
	default:
		e.Time = timeOf(s.Found.Timestamp.UnixMilli())
	}
	s.Events = append(s.Events, e)
	switch {
	case s.Found == nil:
	case s.Found.State == string(trace.Aborted):
		s.Events = append(s.Events, Event{Outlook: Failed, Title: "Aborted", Detail: "its transaction was aborted"})
	case s.Found.State == string(trace.Uncommitted):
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
