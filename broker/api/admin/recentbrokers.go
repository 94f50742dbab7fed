package admin

import (
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/net/server"
)

// fencedListing is how long Metadata still lists a fenced broker to librdkafka. Kafka lists a crashed broker for the
// same time, its default session timeout.
//
// Since version 2.10, librdkafka discards its handle of a broker that is missing from Metadata. Its transactional
// producer keeps that handle as the group's coordinator, and looks for another one only when a connection changes its
// state. send_offsets_to_transaction then blocks indefinitely. While the broker is listed, the failed attempts to connect
// make the producer find the new coordinator.
const fencedListing = 9 * time.Second

// recentBrokers holds the brokers that are live or were live earlier, with the time at which each was fenced. The time
// is zero for a live broker. A published map is never modified.
type recentBrokers map[int32]time.Time

// TrackBrokers notes which brokers next has fenced. It must be subscribed to the images.
func (a *Admin) TrackBrokers(_, next *meta.Image) {
	known, recent := *a.recent.Load(), recentBrokers{}
	for _, n := range next.Brokers {
		switch fencedAt, wasLive := known[n.ID]; {
		case !(broker{status: n.Status}).fenced():
			recent[n.ID] = time.Time{}
		case wasLive && fencedAt.IsZero():
			recent[n.ID] = time.Now()
		case wasLive:
			recent[n.ID] = fencedAt
		}
	}
	a.recent.Store(&recent)
}

// recentlyFenced returns the fenced brokers that Metadata lists to c in addition to live. It includes those whose
// fencing TrackBrokers has not seen yet, because one response without the broker is enough to block a producer.
func (a *Admin) recentlyFenced(im *meta.Image, c server.Client, live []broker) []broker {
	if !server.IsLibrdkafka(c.Software) {
		return nil
	}
	recent := *a.recent.Load()
	return slices.DeleteFunc(registeredBrokers(im, c.Listener), func(b broker) bool {
		fencedAt, wasLive := recent[b.id]
		expired := !fencedAt.IsZero() && time.Since(fencedAt) >= fencedListing
		return !wasLive || expired || slices.ContainsFunc(live, func(l broker) bool { return l.id == b.id })
	})
}
