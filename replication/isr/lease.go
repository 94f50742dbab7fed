package isr

import "time"

// Standing says how far a broker can rely on its copy of the metadata. It decides whether the broker may serve clients for
// the partitions that it leads:
//   - With Current, every leader serves.
//   - With Unconfirmed, Isolated or Outdated, a leader serves only while every follower that could succeed it is still
//     replicating from it and keeps up. That proves that none of them has taken over.
//   - With Paused, that proof does not count, so a leader serves only if it has no follower that could have taken over.
//   - With Fenced, no leader serves.
type Standing uint8

// The standings, from best to worst.
const (
	// Current means that the controller has recently confirmed a version of the metadata that the broker has applied.
	Current Standing = iota
	// Unconfirmed means that there is no recent confirmation, but also no sign of a newer version. The cluster may have no
	// controller.
	Unconfirmed
	// Isolated is like Unconfirmed, but most brokers are out of reach. They may have gone on without this one, or be down.
	Isolated
	// Outdated is like Unconfirmed, but another node has a newer version, or this broker is probably cut off from the
	// network. It counts as cut off if most brokers, and more than maxLikelyDown, are out of reach.
	Outdated
	// Paused is like Unconfirmed, but the process has just been paused for a session timeout. Its followers may have left
	// meanwhile, although their connections still seem open. A Lease never returns Paused, because only its caller sees pauses.
	Paused
	// Fenced means that the controller has fenced the broker, in a version that the broker has not applied yet.
	Fenced
)

// maxLikelyDown is the most brokers that are likely to be down at once. If more are out of reach, the likelier cause is this
// broker's own network.
const maxLikelyDown = 2

func (s Standing) String() string {
	return [...]string{"current", "unconfirmed", "isolated", "outdated", "paused", "fenced"}[s]
}

// Lease derives a broker's Standing from the answers to its heartbeats. An answer renews the lease only when the broker
// has applied the controller's version of the metadata, so a broker whose metadata stops advancing loses its lease
// like one that has lost the controller.
//
// No committed record depends on the lease. It bounds how long clients wait at a broker that has been replaced.
// Versions are offsets in the metadata log, and times come from a monotonic clock.
type Lease struct {
	duration       time.Duration
	renewedAt      time.Duration // the send time of the newest heartbeat whose answer has renewed the lease
	pendingAnswers []answer      // the answers that wait for their versions to be applied; oldest first, with rising versions

	appliedVersion int64 // the version that the broker's replicas act on
	newestVersion  int64 // the highest version that any node is known to have
	fencedVersion  int64 // the highest version that is known to show this broker as fenced

	otherBrokers       int // the number of other active brokers
	unreachableBrokers int // how many of them are out of reach
}

// answer is the controller's answer to a heartbeat.
type answer struct {
	sentAt, receivedAt time.Duration
	version            int64
}

// maxPendingAnswers bounds Lease.pendingAnswers. Further answers are merged into the newest one.
const maxPendingAnswers = 64

// NewLease returns the lease of a broker that has just registered. Each renewal lasts for duration.
func NewLease(now, duration time.Duration) *Lease {
	return &Lease{duration: duration, renewedAt: now}
}

// Answered records the answer to the heartbeat that was sent at sentAt. version is the controller's version of the
// metadata, and fenced says whether that version shows this broker as fenced. The lease is renewed from sentAt, but only
// once the broker has applied that version.
func (l *Lease) Answered(now, sentAt time.Duration, version int64, fenced bool) {
	l.Heard(version, fenced)
	last := len(l.pendingAnswers) - 1
	alreadyPending := last >= 0 && version <= l.pendingAnswers[last].version
	pendingIsFull := len(l.pendingAnswers) == maxPendingAnswers
	switch {
	case version <= l.appliedVersion:
		l.renewedAt = max(l.renewedAt, sentAt)
	case alreadyPending || pendingIsFull:
		// Merge the answer into the newest pending one. The earlier time of receipt stays, because MetadataLag is
		// measured from it.
		l.pendingAnswers[last].sentAt = sentAt
		l.pendingAnswers[last].version = max(version, l.pendingAnswers[last].version)
	default:
		l.pendingAnswers = append(l.pendingAnswers, answer{sentAt: sentAt, receivedAt: now, version: version})
	}
}

// Heard records that another node has the given version, and whether that version shows this broker as fenced.
func (l *Lease) Heard(version int64, fenced bool) {
	l.newestVersion = max(l.newestVersion, version)
	if fenced {
		l.fencedVersion = max(l.fencedVersion, version)
	}
}

// Applied records that the broker's replicas act on the given version. The answers that waited for it renew the lease.
func (l *Lease) Applied(version int64) {
	l.appliedVersion = max(l.appliedVersion, version)
	for len(l.pendingAnswers) > 0 && l.pendingAnswers[0].version <= l.appliedVersion {
		l.renewedAt = max(l.renewedAt, l.pendingAnswers[0].sentAt)
		l.pendingAnswers = l.pendingAnswers[1:]
	}
}

// SetUnreachable records how many of the other active brokers are out of reach.
func (l *Lease) SetUnreachable(unreachable, others int) {
	l.unreachableBrokers, l.otherBrokers = unreachable, others
}

// Renewed returns the send time of the newest heartbeat whose answer has renewed the lease.
func (l *Lease) Renewed() time.Duration { return l.renewedAt }

// Expiry returns when the lease ends unless it is renewed.
func (l *Lease) Expiry() time.Duration { return l.renewedAt + l.duration }

// MetadataLag returns for how long the broker has known of a version of the controller's metadata without applying it.
func (l *Lease) MetadataLag(now time.Duration) time.Duration {
	if len(l.pendingAnswers) == 0 {
		return 0
	}
	return now - l.pendingAnswers[0].receivedAt
}

// Standing returns the broker's standing at the given time.
func (l *Lease) Standing(now time.Duration) Standing {
	inMinority := 2*l.unreachableBrokers > l.otherBrokers // more than half of the other brokers are out of reach
	likelyCutOff := inMinority && l.unreachableBrokers > maxLikelyDown
	switch {
	case l.fencedVersion > l.appliedVersion:
		return Fenced
	case now < l.Expiry():
		return Current
	case l.newestVersion > l.appliedVersion || likelyCutOff:
		return Outdated
	case inMinority:
		return Isolated
	}
	return Unconfirmed
}
