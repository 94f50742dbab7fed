package stream

import (
	"sync/atomic"
	"time"
)

// This file has the compression setting "auto", which compresses when the link is the bottleneck. In this file "link" means
// the network between the two brokers.
//
// The leader cannot recognize that by itself. If its writer is blocked on the socket, the follower may merely be short of CPU.
// If the writer is not blocked, socket buffers may hold all the data that the producers have in flight. The evidence is on the
// follower, which waits in the middle of a frame although the leader has handed the frame to its kernel. The follower
// measures those waits with a starvationMeter and reports them. The leader subtracts the time for which it may have caused
// them itself, and passes the rest to a codecSelector.

// maxStarvedBurst is the most bytes that may be read in one go after a wait, if that wait is to be blamed on the
// network link. A reader that finds more was probably waiting for a CPU.
const maxStarvedBurst = 1 << 20

// starvationMeter measures how long a connection's reader waits for the link. A record here is one message of the stream
// protocol, such as a frame with its batches. A wait counts if it meets three conditions:
//
//   - It began in the middle of a record.
//   - The next wait also begins in the middle of a record. That excludes a reader that was merely scheduled late, because such
//     a reader finds the whole write of its peer.
//   - At most maxStarvedBurst bytes were read between the two waits.
type starvationMeter struct {
	total atomic.Int64 // nanoseconds of waiting that are not reported yet; the other fields belong to the reader

	began    time.Time     // the start of the current wait, or zero if it began between records
	lastWait time.Duration // the length of the last wait, until the next one decides whether it counts
	burst    int           // bytes read since the end of the last wait
}

// drained begins a wait, because the socket is empty. It also decides whether the previous wait counts.
func (m *starvationMeter) drained(now time.Time, midRecord bool) {
	m.began = time.Time{}
	if midRecord {
		m.began = now
		if m.burst <= maxStarvedBurst {
			m.total.Add(int64(m.lastWait))
		}
	}
	m.lastWait = 0
	m.burst = 0
}

// resumed ends a wait, because data has arrived.
func (m *starvationMeter) resumed(now time.Time) {
	if !m.began.IsZero() {
		m.lastWait = now.Sub(m.began)
	}
}

// received counts n bytes that were read from the socket.
func (m *starvationMeter) received(n int) { m.burst += n }

const (
	// stepUpPeriods is the number of consecutive periods with a saturated link after which compression gets stronger.
	stepUpPeriods = 2
	// stepDownPeriods is the number of consecutive periods without a saturated link after which compression gets
	// weaker. It is large because successful compression ends the saturation, and only trying a weaker codec shows
	// whether compression is still needed.
	stepDownPeriods = 20
	// maxCarriedPeriods bounds codecSelector.carried. The follower's reports arrive less often than periods end, so one
	// report is spread over several periods.
	maxCarriedPeriods = 4
)

// codecSelector chooses the codec for "auto": none, then s2, then zstd, for as long as the link stays saturated. It
// decides once per period, which is the time between two ticks of the stream's supervisor.
type codecSelector struct {
	codec                  codec
	carried                time.Duration // reported waiting time that no period has used yet
	saturated, unsaturated int           // consecutive periods
}

// observe takes the measurements of one period, and returns the codec for the next. starved is how long the follower
// waited for the link, less the leader's own delays, so it can be negative. compressing is how long the leader spent
// compressing.
func (s *codecSelector) observe(period, starved, compressing time.Duration) codec {
	// Attribute at most one period's length of waiting to this period, and carry the rest over to the following ones.
	s.carried = min(max(s.carried+starved, -maxCarriedPeriods*period), maxCarriedPeriods*period)
	share := min(max(s.carried, -period), period)
	s.carried -= share
	// The link counts as saturated if the follower waited for more than 60% of the period.
	if share > period*3/5 {
		s.saturated++
		s.unsaturated = 0
	} else {
		s.saturated = 0
		s.unsaturated++
	}
	// Step up only while compressing takes less than 20% of the period: zstd takes several times as long as s2, and must
	// not become the bottleneck itself.
	hasSpareTime := compressing < period/5
	switch {
	case s.saturated >= stepUpPeriods && s.codec < codecZstd && hasSpareTime:
		s.codec++
		s.saturated = 0
	case s.unsaturated >= stepDownPeriods && s.codec > codecNone:
		s.codec--
		s.unsaturated = 0
	}
	return s.codec
}
