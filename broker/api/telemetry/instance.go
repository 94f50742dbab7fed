package telemetry

import (
	"container/list"
	"math"
	"sort"
	"strings"
	"time"

	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
)

const (
	// maxInstances bounds the client instances, as in Kafka. Beyond it, the user with the most instances loses the one that
	// was heard from longest ago.
	maxInstances = 16384
	// maxSeriesPerInstance keeps one client from using up telemetry.max.series.
	maxSeriesPerInstance = 1000
	// An instance is forgotten after three intervals without a request, but not before minLifetime.
	minLifetime = time.Minute
	// expiryInterval is the shortest time between two searches for expired instances.
	expiryInterval = 10 * time.Second
)

// instance is one run of a client.
type instance struct {
	id                 meta.ID
	owner              fair.User // who was first to use the ID
	clientID, software string
	subscription       subscription
	pacing
	values  map[Series]float64
	expires time.Time
	element *list.Element // in instances.byAge[owner]
}

// pacing holds what decides whether a request is too early. It starts anew when the subscription changes.
type pacing struct {
	lastGet, lastPush time.Time
	mayPush           bool // the client has not pushed since it got its subscription; it may do so at once
	mustGet           bool // the last push got an error after which the client asks for its subscription
	terminated        bool
}

type instances struct {
	byID          map[meta.ID]*instance
	byAge         map[fair.User]*list.List // by the time of the last request, oldest first
	count, series fair.Limit
	lastExpiry    time.Time
}

// touch returns the instance that has sent a request, which it creates if necessary.
func (t *instances) touch(id meta.ID, c server.Client, s subscription, now time.Time) *instance {
	t.expire(now)
	in := t.byID[id]
	if in == nil {
		if len(t.byID) == maxInstances {
			t.remove(t.byAge[t.count.Largest()].Front().Value.(*instance))
		}
		in = &instance{id: id, owner: c.User(), clientID: label(c.ID), software: label(c.Software)}
		if t.byAge[in.owner] == nil {
			t.byAge[in.owner] = list.New()
		}
		t.byID[id], in.element = in, t.byAge[in.owner].PushBack(in)
		t.count.Add(in.owner, 1, math.MaxInt64)
	}
	t.byAge[in.owner].MoveToBack(in.element)
	if in.subscription.id != s.id {
		in.pacing = pacing{}
		if len(s.prefixes) == 0 {
			t.dropValues(in) // no push will replace them
		}
	}
	in.subscription, in.expires = s, now.Add(max(3*s.interval, minLifetime))
	return in
}

// label returns a copy of text that is short and valid enough to be a label.
func label(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxLabelBytes)], "?"))
}

func (t *instances) expire(now time.Time) {
	if now.Sub(t.lastExpiry) < expiryInterval {
		return
	}
	t.lastExpiry = now
	for _, in := range t.byID {
		if now.After(in.expires) {
			t.remove(in)
		}
	}
}

func (t *instances) remove(in *instance) {
	t.dropValues(in)
	t.count.Release(in.owner, 1)
	t.byAge[in.owner].Remove(in.element)
	if t.byAge[in.owner].Len() == 0 {
		delete(t.byAge, in.owner)
	}
	delete(t.byID, in.id)
}

func (t *instances) dropValues(in *instance) {
	t.series.Release(in.owner, int64(len(in.values)))
	in.values = nil
}

// record replaces the series of an instance with those of a push, and returns how many points did not fit. Series that
// the instance already has come first, so that a full broker exports the same series after each push.
func (t *instances) record(in *instance, points []point, maxSeries int) (dropped int) {
	if t.byID[in.id] != in {
		return len(points) // forgotten while its push was being decoded
	}
	room := len(in.values) + sort.Search(maxSeriesPerInstance-len(in.values), func(more int) bool {
		return t.series.Check(in.owner, int64(more+1), int64(maxSeries)) != fair.Granted
	})
	room = min(room, maxSeries) // the limit may have been lowered
	values := make(map[Series]float64, min(len(points), room))
	for _, known := range []bool{true, false} {
		for _, p := range points {
			previous, has := in.values[p.Series]
			if has != known {
				continue
			}
			if v, repeated := values[p.Series]; repeated {
				previous = v
			} else if len(values) >= room {
				dropped++
				continue
			}
			values[p.Series] = p.value
			if p.delta {
				values[p.Series] += previous
			}
		}
	}
	for series, value := range in.values { // a client may leave out a counter that has not changed
		if _, pushed := values[series]; !pushed && series.Counter && len(values) < room && in.subscription.wants(series.Name) {
			values[series] = value
		}
	}
	if more := int64(len(values) - len(in.values)); more > 0 {
		t.series.Add(in.owner, more, int64(maxSeries))
	} else {
		t.series.Release(in.owner, -more)
	}
	in.values = values
	return dropped
}
