package grouplag

import (
	"math"
	"time"

	"millrace/broker/base/extension/lagtime"
	"millrace/broker/meta"
)

// maxTimedPartitions bounds the tracks, of which there is one for each partition of each group. A track and its result take
// about 300 bytes. If there are more partitions, the largest groups get no lag in time.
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
	// The history uses the monotonic nowMs. Commit times are compared with clusterMs.
	nowMs, clusterMs := time.Since(t.started).Milliseconds(), r.opts.NowMs()
	tracks, seen := map[trackKey][]track{}, map[meta.ID][]arrivals{} // the next t.tracks and t.arrivals
	// needed has, by topic and partition, the lowest offset that any group has yet to finish.
	needed := map[meta.ID][]int64{}
	for _, g := range smallestGroups(r.groups, maxTimedPartitions) {
		for i := range g.Topics { // g is a copy, but shares its Topics with r.groups
			topic := &g.Topics[i]
			id, partitions := r.image.Topic(topic.Name).ID, topic.offsets.partitions
			// The first group that reads a topic adds this round's high watermarks to the topic's arrivals.
			if seen[id] == nil {
				seen[id], needed[id] = resized(t.arrivals[id], len(partitions)), make([]int64, len(partitions))
				for j, o := range partitions {
					if o.end != Unknown {
						seen[id][j] = seen[id][j].add(o.end, nowMs)
					}
					needed[id][j] = math.MaxInt64 // until a group with a lag lowers it
				}
			}
			key := trackKey{g.Name, id}
			tracks[key] = resized(t.tracks[key], len(partitions))
			topic.timed, topic.timing, topic.complete = make([]lagtime.Partition, 0, len(partitions)), lagtime.Empty, true
			for j, p := range topic.allPositions() {
				o := observation{
					nowMs: nowMs, committed: Unknown, end: partitions[j].end, lag: partitions[j].lag(p), share: g.share,
					// A consumer that assigns its partitions itself is not a member, and shows only by its commits.
					present: topic.subscribed || p.commitMs > 0 && clusterMs-p.commitMs < lagtime.RecentCommit.Milliseconds(),
				}
				// Skip a partition whose lag is unknown, or is positive but was not counted by the leader (head is nil).
				// Such a lag may be only a transaction marker. The needed offset 0 keeps all of the partition's arrivals.
				if o.lag == Unknown || o.lag > 0 && p.hidden.head == nil {
					topic.complete, needed[id][j] = false, 0
					continue
				}
				if p.hidden.head != nil {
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
					out.Timing.LagSeconds, needed[id][j] = behindMs/1000, min(needed[id][j], o.head.offset)
				}
				if p.commitMs > 0 {
					out.Timing.LastCommitSeconds = max(clusterMs-p.commitMs, 0) / 1000
				}
				tracks[key][j].observe(o)
				tracks[key][j].describe(o, behindMs, &out)
				topic.timing.Add(out.Timing)
				topic.timed = append(topic.timed, out)
			}
			topic.timing.LagAtLeast = topic.timing.LagAtLeast || !topic.complete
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
