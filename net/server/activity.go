package server

import (
	"time"

	"millrace/net/wire"
)

const (
	// RateWindow is the length of the windows in which a connection's traffic is counted. A rate is the mean over the
	// current window and the previous one.
	RateWindow = 10 * time.Second
	// MaxRecentTopics is the number of topics that a connection remembers.
	MaxRecentTopics = 8
	// RecentTopicAge is how long after its last use a topic is reported.
	RecentTopicAge = 5 * time.Minute
)

// activity is what a connection has done recently: the rates and the topics that Server.Connections reports in a ConnInfo.
// Only the connection's event loop uses it, so counting needs no lock. It needs no clock read either, because the loop passes
// in the time that it has already read (loop.now). Each time.Duration in it is a point in time, measured from when the
// connection was opened.
type activity struct {
	opened            time.Time
	windowStart       time.Duration // a multiple of RateWindow
	current, previous counts
	topics            [MaxRecentTopics]topicUse
}

// counts is the traffic of one window.
type counts struct{ requests, bytesIn, bytesOut int64 }

// topicUse is the latest use of a topic in one direction. An unused entry has no name.
type topicUse struct {
	name     string
	produced bool // otherwise fetched
	lastUsed time.Duration
}

// window returns the counts of the window that contains now. If the current window has ended, it starts a new one first.
func (a *activity) window(now time.Time) *counts {
	age := now.Sub(a.opened)
	if age-a.windowStart < RateWindow {
		return &a.current
	}
	a.previous = a.current
	a.current = counts{}
	if age-a.windowStart >= 2*RateWindow { // a whole window has passed without traffic
		a.previous = counts{}
	}
	a.windowStart = age.Truncate(RateWindow)
	return &a.current
}

// Rates are amounts per second.
type Rates struct{ Requests, BytesIn, BytesOut float64 }

func (a *activity) rates(now time.Time) Rates {
	current := a.window(now)
	// The divisor is at least a second, because the first bytes of a new connection would otherwise be a huge rate.
	countedSince := max(a.windowStart-RateWindow, 0) // the start of the previous window, or of the connection
	seconds := max(now.Sub(a.opened)-countedSince, time.Second).Seconds()
	return Rates{
		Requests: float64(current.requests+a.previous.requests) / seconds,
		BytesIn:  float64(current.bytesIn+a.previous.bytesIn) / seconds,
		BytesOut: float64(current.bytesOut+a.previous.bytesOut) / seconds,
	}
}

// useTopic records a use of a topic. A new topic replaces the one that was used least recently.
func (a *activity) useTopic(now time.Time, name string, produced bool) {
	// Choose the entry with the same topic and direction, else an unused one, else the oldest. The entries fill from the
	// front and are never cleared, so the search can stop at the first unused one.
	entry := &a.topics[0]
	for i := range a.topics {
		t := &a.topics[i]
		unused := t.name == ""
		sameUse := t.name == name && t.produced == produced
		if unused || sameUse {
			entry = t
			break
		}
		if t.lastUsed < entry.lastUsed {
			entry = t
		}
	}
	*entry = topicUse{name: name, produced: produced, lastUsed: now.Sub(a.opened)}
}

func (a *activity) recentTopics(now time.Time) (produced, fetched []string) {
	for _, t := range a.topics {
		if t.name == "" || now.Sub(a.opened)-t.lastUsed > RecentTopicAge {
			continue // unused, or too old
		}
		if t.produced {
			produced = append(produced, t.name)
		} else {
			fetched = append(fetched, t.name)
		}
	}
	return produced, fetched
}

// requestTopics carries topic names from the handler of a request to the loop.
type requestTopics struct {
	names [MaxRecentTopics]string
	count int
}

// NoteTopic records a topic for ConnInfo. A Produce request notes the topics that it has written to, and any other request
// the topics whose records are in its response. The connection keeps name, which must not alias the frame. Only the
// goroutine that handles the request may call NoteTopic, before the reply. It does not allocate.
func (r *Request) NoteTopic(name string) {
	t := &r.topics
	repeatsLast := t.count > 0 && t.names[t.count-1] == name
	if t.count < len(t.names) && !repeatsLast {
		t.names[t.count] = name
		t.count++
	}
}

// countRequest is called when a request begins. It also records the client ID for ConnInfo, in case the handler
// does not call Request.ClientID.
func (l *loop) countRequest(r *Request) {
	c := r.Conn
	c.activity.window(l.now).requests++
	if !c.unframed { // a bare SASL message has no header, and so no client ID
		c.clientID(r.Header.ClientID) // called for its side effect: it stores the ID in c
	}
}

// takeTopics moves the topics of an answered request to its connection.
func (l *loop) takeTopics(r *Request) {
	names := r.topics.names[:r.topics.count]
	for _, name := range names {
		r.Conn.activity.useTopic(l.now, name, r.Header.APIKey == wire.KeyProduce)
	}
	clear(names)
	r.topics.count = 0
}
