package server

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestRatesFollowTheTraffic(t *testing.T) {
	start := time.Now()
	a := activity{opened: start}
	const step = 100 * time.Millisecond
	now := start
	for range 350 {
		a.window(now).requests++
		now = now.Add(step)
		if got := a.rates(now).Requests; now.Sub(start) >= time.Second && (got < 9.9 || got > 10.1) {
			t.Fatalf("after %v of 10 requests a second, the rate is %v", now.Sub(start), got)
		}
	}
	if got := a.rates(now.Add(2 * RateWindow)); got != (Rates{}) {
		t.Errorf("an idle connection has the rates %+v", got)
	}
}

func TestAConnectionRemembersItsLatestTopics(t *testing.T) {
	now := time.Now()
	a := activity{opened: now}
	for i := range 100 {
		now = now.Add(time.Second)
		a.useTopic(now, fmt.Sprint("topic-", i), true)
		a.useTopic(now, "steady", false)
	}
	produced, fetched := a.recentTopics(now)
	if len(produced) != MaxRecentTopics-1 || slices.Min(produced) != "topic-93" || !slices.Equal(fetched, []string{"steady"}) {
		t.Errorf("produced %q, fetched %q", produced, fetched)
	}
	if produced, fetched = a.recentTopics(now.Add(RecentTopicAge + 1)); produced != nil || fetched != nil {
		t.Errorf("much later: produced %q, fetched %q", produced, fetched)
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	l := &loop{now: time.Now()}
	r := &Request{Conn: &Conn{activity: activity{opened: l.now}}}
	r.Header.ClientID = []byte("billing")
	topics := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"}
	allocations := testing.AllocsPerRun(100, func() {
		l.now = l.now.Add(time.Second)
		l.countRequest(r)
		for _, name := range topics {
			r.NoteTopic(name)
		}
		l.takeTopics(r)
	})
	if allocations != 0 {
		t.Errorf("%v allocations for each request", allocations)
	}
}
