package grouplag

import (
	"math"
	"time"

	"millrace/broker/base/extension/lagtime"
	"millrace/broker/meta"
)

// maxTimedPartitions bounds the partitions of all groups for which the lag in time is computed. Each needs a track (track.go)
// and a result, about 300 bytes together. If there are more partitions, the largest groups get no lag in time.
const maxTimedPartitions = 100_000

type trackKey struct {
	group string
	topic meta.ID
}

// timer computes the lag in time, and keeps the history that this needs from round to round. The goroutine that runs the
// rounds owns it.
type timer struct {
	started  time.Time              // times are monotonic milliseconds since then
	tracks   map[trackKey][]track   // by partition: how the group has moved
	arrivals map[meta.ID][]arrivals // by topic and partition: when the high watermark has risen
}

// measure sets the timing of each topic of the groups in r, whose lag in records must have been measured. It forgets the
// history of all other groups and topics.
func (t *timer) measure(r *round) {
	nowMs := time.Since(t.started).Milliseconds() // monotonic; for the tracks and the arrivals
	clusterMs := r.opts.NowMs()                   // the cluster's wall clock; for comparisons with commit times
	// These two replace t.tracks and t.arrivals at the end.
	tracks := map[trackKey][]track{}
	seen := map[meta.ID][]arrivals{}
	// needed has, by topic and partition, the lowest offset that any group has yet to finish. The arrivals below it are
	// dropped at the end.
	needed := map[meta.ID][]int64{}
	for _, g := range smallestGroups(r.groups, maxTimedPartitions) {
		for i := range g.Topics { // g is a copy, but shares its Topics with r.groups
			topic := &g.Topics[i]
			id, partitions := r.image.Topic(topic.Name).ID, topic.offsets.partitions
			// The first group that reads a topic adds this round's high watermarks to the topic's arrivals.
			if seen[id] == nil {
				seen[id] = resized(t.arrivals[id], len(partitions))
				needed[id] = make([]int64, len(partitions))
				for j, o := range partitions {
					if o.end != Unknown {
						seen[id][j] = seen[id][j].add(o.end, nowMs)
					}
					needed[id][j] = math.MaxInt64 // until a group with a lag lowers it
				}
			}
			key := trackKey{g.Name, id}
			tracks[key] = resized(t.tracks[key], len(partitions))
			topic.timed = make([]lagtime.Partition, 0, len(partitions))
			topic.timing = lagtime.Empty
			topic.complete = true
			for j, p := range topic.allPositions() {
				// A consumer that assigns its partitions itself is not a member, and shows only by its commits.
				committedRecently := p.commitMs > 0 && clusterMs-p.commitMs < lagtime.RecentCommit.Milliseconds()
				o := observation{
					nowMs: nowMs, committed: Unknown, end: partitions[j].end, lag: partitions[j].lag(p), share: g.share,
					present: topic.subscribed || committedRecently,
				}
				// A lag that the leader has not counted may be only a transaction marker, so it is skipped like an
				// unknown one.
				uncountedLag := o.lag > 0 && !p.hidden.counted()
				if o.lag == Unknown || uncountedLag {
					topic.complete = false
					needed[id][j] = 0 // keeps all of the partition's arrivals
					continue
				}
				if p.hidden.counted() {
					o.head = *p.hidden.head
				}
				if p.stored && !g.share {
					o.committed = p.Offset
				}
				// The lag in time is the age of the first unfinished record. The track then adds the rate, the trend and
				// whether the group is stuck.
				out := lagtime.Partition{Topic: topic.Name, Partition: int32(j), Committed: o.committed, Timing: lagtime.Empty}
				var behindMs int64
				if o.lag > 0 {
					behindMs, out.Timing.LagAtLeast = seen[id][j].age(o.head.offset, o.head.ageMs, o.head.ageAtLeast, nowMs)
					out.Timing.LagSeconds = behindMs / 1000
					needed[id][j] = min(needed[id][j], o.head.offset)
				}
				if p.commitMs > 0 {
					out.Timing.LastCommitSeconds = max(clusterMs-p.commitMs, 0) / 1000
				}
				tracks[key][j].observe(o)
				tracks[key][j].describe(o, behindMs, &out)
				topic.timing.Add(out.Timing)
				topic.timed = append(topic.timed, out)
			}
			if !topic.complete {
				topic.timing.LagAtLeast = true // a skipped partition may be further behind
			}
		}
	}
	// Drop the arrivals of the records that every group has finished.
	for id, partitions := range seen {
		for j := range partitions {
			partitions[j] = partitions[j].from(needed[id][j])
		}
	}
	t.tracks, t.arrivals = tracks, seen
}

// resized returns s with the length n, cut or extended with zero values.
func resized[T any](s []T, n int) []T { return append(s, make([]T, max(n-len(s), 0))...)[:n] }
