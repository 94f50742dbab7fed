package grouplag

import (
	"math"
	"time"

	"millrace/broker/base/extension/lagtime"
	"millrace/broker/meta"
)

// This file computes the lag in time: the age of the first record that a group has not finished in a partition. It runs once
// in each round, which is one periodic measurement of all groups. Two kinds of history are kept from round to round:
//
//   - The arrivals of a partition say when its high watermark has risen, and thus when each record became readable.
//   - A track says how one group has moved in one partition (track.go).

// maxTimedPartitions bounds the number of partitions, summed over all groups, for which the lag in time is computed. Each
// needs a track and a result, about 300 bytes together. If there are more partitions, the largest groups get no lag in time.
const maxTimedPartitions = 100_000

// trackKey identifies the tracks of one group in one topic.
type trackKey struct {
	group string
	topic meta.ID
}

// timeLagMeter computes the lag in time, and keeps the tracks and arrivals. The goroutine that runs the rounds owns it.
type timeLagMeter struct {
	started  time.Time              // the times in tracks and arrivals are monotonic milliseconds since this time
	tracks   map[trackKey][]track   // each slice is indexed by partition
	arrivals map[meta.ID][]arrivals // by topic; each slice is indexed by partition
}

// measure sets the timing of each topic of the groups in r, whose lag in records must have been measured. It forgets the
// history of all other groups and topics.
func (t *timeLagMeter) measure(r *round) {
	nowMs := time.Since(t.started).Milliseconds() // monotonic; for the tracks and the arrivals
	clusterMs := r.opts.NowMs()                   // the cluster's wall clock; for comparisons with commit times
	// These two replace t.tracks and t.arrivals at the end.
	newTracks := map[trackKey][]track{}
	newArrivals := map[meta.ID][]arrivals{}
	// lowestUnfinished has, by topic and partition, the lowest offset that any group has yet to finish. The arrivals below it
	// are dropped at the end.
	lowestUnfinished := map[meta.ID][]int64{}
	for _, g := range smallestGroups(r.groups, maxTimedPartitions) {
		for i := range g.Topics { // g is a copy, but shares its Topics with r.groups
			topic := &g.Topics[i]
			id := r.image.Topic(topic.Name).ID
			partitions := topic.offsets.partitions
			// The first group that reads a topic adds this round's high watermarks to the topic's arrivals.
			if newArrivals[id] == nil {
				newArrivals[id] = resized(t.arrivals[id], len(partitions))
				lowestUnfinished[id] = make([]int64, len(partitions))
				for j, offsets := range partitions {
					if offsets.end != Unknown {
						newArrivals[id][j] = newArrivals[id][j].add(offsets.end, nowMs)
					}
					lowestUnfinished[id][j] = math.MaxInt64 // until a group with a lag lowers it
				}
			}
			key := trackKey{g.Name, id}
			newTracks[key] = resized(t.tracks[key], len(partitions))
			topic.timed = make([]lagtime.Partition, 0, len(partitions))
			topic.timing = lagtime.Empty
			topic.allTimed = true
			for j, p := range topic.allPositions() {
				// A consumer that assigns its partitions itself is not a member, and shows only by its commits.
				committedRecently := p.commitMs > 0 && clusterMs-p.commitMs < lagtime.RecentCommit.Milliseconds()
				obs := observation{
					nowMs: nowMs, committed: Unknown, end: partitions[j].end, lag: partitions[j].lag(p), share: g.isShareGroup,
					hasConsumer: topic.subscribed || committedRecently,
				}
				// Unless the partition's leader has counted the records, a positive lag may be only a transaction marker. The
				// partition is then skipped, as if its lag were unknown.
				uncountedLag := obs.lag > 0 && !p.hidden.counted()
				if obs.lag == Unknown || uncountedLag {
					topic.allTimed = false
					lowestUnfinished[id][j] = 0 // keeps all of the partition's arrivals
					continue
				}
				if p.hidden.counted() {
					obs.head = *p.hidden.head
				}
				if p.hasStoredState && !g.isShareGroup {
					obs.committed = p.Offset
				}
				// The lag in time is the age of the first unfinished record. The track then adds the rate, the trend and
				// whether the group is stuck.
				out := lagtime.Partition{Topic: topic.Name, Partition: int32(j), Committed: obs.committed, Timing: lagtime.Empty}
				var behindMs int64
				if obs.lag > 0 {
					first := obs.head
					behindMs, out.Timing.LagAtLeast = newArrivals[id][j].age(first.offset, first.ageMs, first.ageIsLowerBound, nowMs)
					out.Timing.LagSeconds = behindMs / 1000
					lowestUnfinished[id][j] = min(lowestUnfinished[id][j], first.offset)
				}
				if p.commitMs > 0 {
					out.Timing.LastCommitSeconds = max(clusterMs-p.commitMs, 0) / 1000
				}
				newTracks[key][j].observe(obs)
				newTracks[key][j].fillProgress(obs, behindMs, &out)
				topic.timing.Add(out.Timing)
				topic.timed = append(topic.timed, out)
			}
			if !topic.allTimed {
				topic.timing.LagAtLeast = true // a skipped partition may be further behind
			}
		}
	}
	// Drop the arrivals of the records that every group has finished.
	for id, partitions := range newArrivals {
		for j := range partitions {
			partitions[j] = partitions[j].trimBelow(lowestUnfinished[id][j])
		}
	}
	t.tracks, t.arrivals = newTracks, newArrivals
}

// resized returns s with the length n, cut or extended with zero values.
func resized[T any](s []T, n int) []T { return append(s, make([]T, max(n-len(s), 0))...)[:n] }
