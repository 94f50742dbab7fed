package audit

import (
	"slices"
	"time"

	"millrace/net/fair"
)

const (
	// The limits on the kinds of failure in one window.
	maxKinds          = 5000
	maxKindsPerSource = 100
	// The limits on the events that have not been written yet. Each user gets a share of them.
	maxFailureBytes = 8 << 20
	maxChangeBytes  = 96 << 20
	// admitBelowBytes is the size of a user's unwritten changes at which the user's next request waits.
	admitBelowBytes = 1 << 20

	withoutDetails = "too many different failures to list"
)

// failure is a kind of failure. Equal failures are aggregated.
type failure struct {
	eventType string
	user      fair.User
	actor     Actor
	operation string
	resource  Resource // zero: none
	reason    string
}

func (f *failure) event(now time.Time, count int64) Event {
	e := Event{Time: now, Type: f.eventType, Actor: f.actor, Operation: f.operation, Reason: f.reason, Count: count, user: f.user}
	if f.resource != (Resource{}) {
		e.Resources = []Resource{f.resource}
	}
	return e
}

// source returns the part of the actor that the client cannot vary at will.
func (f *failure) source() Actor {
	if f.eventType == LoginFailure {
		return Actor{Address: f.actor.Address}
	}
	return Actor{Principal: f.actor.Principal, Address: f.actor.Address}
}

type queue struct {
	events []Event
	bytes  fair.Limit // also counts the events that have been taken, until they are released
	limit  int64
}

// backlog holds the events that have not been handed to the destination. It has neither a lock nor a clock.
type backlog struct {
	changes, failures queue

	// repeats counts the occurrences after the first of each kind of failure in this window, and kinds counts those
	// kinds by source. userKinds counts them by user, who may have many addresses.
	repeats   map[failure]*int64
	kinds     map[Actor]int
	userKinds fair.Limit

	dropped, droppedReported int64
}

func newBacklog() backlog {
	return backlog{
		changes: queue{limit: maxChangeBytes}, failures: queue{limit: maxFailureBytes},
		repeats: map[failure]*int64{}, kinds: map[Actor]int{},
	}
}

func (b *backlog) push(q *queue, e Event) {
	if q.bytes.Take(e.user, e.size(), q.limit) != fair.Granted {
		b.dropped += e.Count
		return
	}
	q.events = append(q.events, e)
}

// release gives back the memory of events that have been written.
func (q *queue) release(events []Event) {
	for i := range events {
		q.bytes.Release(events[i].user, events[i].size())
	}
}

// addFailure queues or counts a failure. It copies the strings that it keeps.
func (b *backlog) addFailure(f failure, now time.Time) {
	count := b.repeats[f]
	if count == nil && b.kinds[f.source()] >= maxKindsPerSource {
		f = failure{eventType: f.eventType, user: f.user, actor: f.source(), reason: withoutDetails}
		count = b.repeats[f]
	}
	switch {
	case count != nil:
		*count++
	case b.userKinds.Take(f.user, 1, maxKinds) != fair.Granted:
		b.dropped++
	default:
		own(&f.actor.Principal, &f.actor.Mechanism, &f.actor.ClientID, &f.resource.Name, &f.resource.Detail, &f.reason)
		b.repeats[f] = new(int64)
		b.kinds[f.source()]++
		b.push(&b.failures, f.event(now, 1))
	}
}

// endWindow queues the repetitions and the number of drops.
func (b *backlog) endWindow(now time.Time) {
	for f, count := range b.repeats {
		if *count > 0 {
			b.push(&b.failures, f.event(now, *count))
		}
	}
	clear(b.repeats)
	clear(b.kinds)
	b.userKinds = fair.Limit{}
	if n := b.dropped - b.droppedReported; n > 0 {
		b.failures.events = append(b.failures.events, Event{Time: now, Type: Dropped, Count: n})
		b.droppedReported = b.dropped
	}
}

// take empties the queues. The lists are each in order of time.
func (b *backlog) take() (changes, failures []Event) {
	changes, failures = b.changes.events, b.failures.events
	b.changes.events, b.failures.events = nil, nil
	return changes, failures
}

func inOrder(changes, failures []Event) []Event {
	events := slices.Concat(failures, changes)
	slices.SortStableFunc(events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return events
}
