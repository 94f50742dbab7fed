package grouplag

import (
	"math"
	"time"

	"millrace/broker/base/extension/lagtime"
	"millrace/broker/meta"
)

// maxTimedPartitions bounds the tracks, which with their results take about 300 bytes each.
const maxTimedPartitions = 100_000

type trackKey struct {
	group string
	topic meta.ID
}

// timer keeps what must outlast a round for the figures in time. The goroutine that runs the rounds owns it.
type timer struct {
	started  time.Time // times are monotonic milliseconds since then
	tracks   map[trackKey][]track
	arrivals map[meta.ID][]arrivals
}

// measure sets the timing of the topics of a round's groups, and forgets all other groups.
func (t *timer) measure(r *round) {
	nowMs, clusterMs := time.Since(t.started).Milliseconds(), r.opts.NowMs()
	tracks, seen := map[trackKey][]track{}, map[meta.ID][]arrivals{}
	needed := map[meta.ID][]int64{} // the lowest offset that any group has yet to finish
	for _, g := range smallestGroups(r.groups, maxTimedPartitions) {
		for i := range g.Topics { // shared with r.groups
			topic := &g.Topics[i]
			id, partitions := r.image.Topic(topic.Name).ID, topic.offsets.partitions
			if seen[id] == nil {
				seen[id], needed[id] = resized(t.arrivals[id], len(partitions)), make([]int64, len(partitions))
				for j, o := range partitions {
					if o.end != Unknown {
						seen[id][j] = seen[id][j].add(o.end, nowMs)
					}
					needed[id][j] = math.MaxInt64
				}
			}
			key := trackKey{g.Name, id}
			tracks[key] = resized(t.tracks[key], len(partitions))
			topic.timed, topic.timing, topic.complete = make([]lagtime.Partition, 0, len(partitions)), lagtime.Empty, true
			for j, p := range topic.allPositions() {
				o := observation{
					nowMs: nowMs, committed: Unknown, end: partitions[j].end, lag: partitions[j].lag(p), share: g.share,
					present: topic.subscribed || p.commitMs > 0 && clusterMs-p.commitMs < lagtime.RecentCommit.Milliseconds(),
				}
				if o.lag == Unknown || o.lag > 0 && p.hidden.head == nil { // an offset may be only a transaction marker
					topic.complete, needed[id][j] = false, 0
					continue
				}
				if p.hidden.head != nil {
					o.head = *p.hidden.head
				}
				if p.stored && !g.share {
					o.committed = p.Offset
				}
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
	for id, partitions := range seen {
		for j := range partitions {
			partitions[j] = partitions[j].from(needed[id][j])
		}
	}
	t.tracks, t.arrivals = tracks, seen
}

func resized[T any](s []T, n int) []T { return append(s, make([]T, max(n-len(s), 0))...)[:n] }
