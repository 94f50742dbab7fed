package share

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"millrace/broker/api/share/window"
	"millrace/replication/election"
)

// Event is something that happens to a record in a share group.
type Event int

// The events.
const (
	Delivered Event = iota
	Accepted
	Released
	Rejected
	LockExpired
	DeadLettered
	events
)

const (
	// A rate is measured over the current bucket and the full ones before it.
	rateBuckets, rateBucketTime = 7, 5 * time.Second
	// maxActivities bounds the share partitions whose events are counted to about 30 MiB. Half of them are for queues.
	maxActivities = 100_000
	// keepActivity is how long the counts are kept after the last event. The counts of a queue are kept while it exists.
	keepActivity = time.Minute
)

// Totals are numbers of records, by Event.
type Totals [events]int64

// Activity is what has happened to the records of a share partition on this broker, by Event.
type Activity struct {
	Totals Totals          // reset after keepActivity, unless the group is a queue's
	Rates  [events]float64 // per second
}

// activityKey identifies a share partition. It holds a hash of the group's name, because a name can have 32 KiB and no user
// is charged for this memory.
type activityKey struct {
	group uint64
	id    election.PartitionID
}

func activityKeyOf(group string, id election.PartitionID) activityKey {
	return activityKey{maphash.String(keySeed, group), id}
}

// activity counts the events of one share partition. It is not a field of partition, which is closed whenever the group has
// no member.
type activity struct {
	mu      sync.Mutex
	totals  Totals
	buckets [rateBuckets][events]int32
	latest  int64 // the number of the newest bucket
}

// activities has the share partitions in which something has happened.
type activities struct {
	mu      sync.RWMutex
	all     map[activityKey]*activity
	sweptAt time.Duration
}

// processStart is the origin of the buckets, which must not follow steps of the clock.
var processStart = time.Now()

// note counts n events.
func (p *partition) note(e Event, n int64) {
	if n <= 0 {
		return
	}
	now := time.Since(processStart)
	a := p.s.activityOf(activityKeyOf(p.key.Group, p.id), now)
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for bucket := int64(now / rateBucketTime); a.latest < bucket; {
		a.latest = max(a.latest+1, bucket-rateBuckets+1)
		a.buckets[a.latest%rateBuckets] = [events]int32{}
	}
	a.totals[e] += n
	a.buckets[a.latest%rateBuckets][e] += int32(n)
}

// noteAcknowledged counts acks that have succeeded. start is the start offset before the acks were applied. The offsets below
// it were already finished, and are not counted.
func (p *partition) noteAcknowledged(acks []window.Ack, start int64) {
	var counted [window.AckTypes]int64
	for _, a := range acks {
		counted[a.Type] += max(a.Last-max(a.First, start)+1, 0)
	}
	for t, n := range counted {
		if n > 0 {
			p.s.counters.acknowledged[t].Add(n)
		}
	}
	p.note(Accepted, counted[window.Accept])
	p.note(Released, counted[window.Release])
	p.note(Rejected, counted[window.Reject])
}

// activityOf adds a share partition if necessary. It returns nil if there is no room.
func (s *Service) activityOf(k activityKey, now time.Duration) *activity {
	x := &s.activities
	x.mu.RLock()
	a := x.all[k]
	x.mu.RUnlock()
	if a != nil {
		return a
	}
	im := s.opts.Image()
	isQueue := func(k activityKey) bool {
		t := im.TopicByID(k.id.Topic)
		return t != nil && t.IsQueue() && activityKeyOf(t.Name, k.id) == k
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if now-x.sweptAt > keepActivity {
		x.sweptAt = now
		maps.DeleteFunc(x.all, func(k activityKey, a *activity) bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return !isQueue(k) && now-time.Duration(a.latest)*rateBucketTime > keepActivity
		})
	}
	if x.all[k] == nil && (len(x.all) < maxActivities/2 || len(x.all) < maxActivities && isQueue(k)) {
		x.all[k] = &activity{latest: int64(now / rateBucketTime)}
	}
	return x.all[k]
}

// Activity returns the activity of a group in a partition.
func (s *Service) Activity(group string, topicID [16]byte, index int32) (out Activity) {
	s.activities.mu.RLock()
	a := s.activities.all[activityKeyOf(group, election.PartitionID{Topic: topicID, Index: index})]
	s.activities.mu.RUnlock()
	if a == nil {
		return out
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Since(processStart)
	seconds := ((rateBuckets-1)*rateBucketTime + now%rateBucketTime).Seconds()
	for bucket := max(int64(now/rateBucketTime)-rateBuckets+1, 0); bucket <= a.latest; bucket++ {
		for e, n := range a.buckets[bucket%rateBuckets] {
			out.Rates[e] += float64(n) / seconds
		}
	}
	out.Totals = a.totals
	return out
}
