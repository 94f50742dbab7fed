package stream

import (
	"sync/atomic"
	"time"
)

// This file implements the compression setting "auto", which compresses replicated batches only when the link is the
// bottleneck. In this file "link" means the network between the leader and the follower.
//
// The leader cannot recognize a slow link by itself. If its writer is blocked on the socket, the follower may merely be short
// of CPU. If the writer is not blocked, the link may still be slow, because socket buffers may hold all the data that the
// producers have in flight.
//
// Only the follower sees the evidence: it waits in the middle of a frame, although the leader has handed the frame to its
// kernel. The follower measures those waits with a starvationMeter and reports them. The leader subtracts the waiting time
// that it may have caused itself, and passes the rest to a codecSelector.

// maxStarvedBurstBytes limits the bytes that may be read between a wait and the next one, if the first wait is to be
// blamed on the link. A reader that finds more data at once was probably waiting for a CPU.
const maxStarvedBurstBytes = 1 << 20

// starvationMeter measures how long a connection's reader waits for the link. A record here is one message of the stream
// protocol, such as a frame with its batches. A wait counts if it meets three conditions:
//
//   - It began in the middle of a record.
//   - The next wait also begins in the middle of a record. That excludes a reader that was merely scheduled late, because such
//     a reader finds the whole write of its peer.
//   - At most maxStarvedBurstBytes bytes were read between the two waits.
type starvationMeter struct {
	unreportedNanos atomic.Int64 // nanoseconds of waiting that are not reported yet; the other fields belong to the reader

	waitStart  time.Time     // the start of the current wait, or zero if it began between records
	lastWait   time.Duration // the length of the last wait, until the next one decides whether it counts
	burstBytes int           // bytes read since the end of the last wait
}

// beginWait begins a wait, because the socket is empty. It also decides whether the previous wait counts.
func (m *starvationMeter) beginWait(now time.Time, midRecord bool) {
	m.waitStart = time.Time{}
	if midRecord {
		m.waitStart = now
		if m.burstBytes <= maxStarvedBurstBytes {
			m.unreportedNanos.Add(int64(m.lastWait))
		}
	}
	m.lastWait = 0
	m.burstBytes = 0
}

// endWait ends a wait, because data has arrived.
func (m *starvationMeter) endWait(now time.Time) {
	if !m.waitStart.IsZero() {
		m.lastWait = now.Sub(m.waitStart)
	}
}

// received counts n bytes that were read from the socket.
func (m *starvationMeter) received(n int) { m.burstBytes += n }

// A period is the time between two decisions of a codecSelector.
const (
	// stepUpPeriods is the number of consecutive periods with a saturated link after which compression gets stronger.
	stepUpPeriods = 2
	// stepDownPeriods is the number of consecutive periods without a saturated link after which compression gets
	// weaker. It is large because successful compression ends the saturation, and only trying a weaker codec shows
	// whether compression is still needed.
	stepDownPeriods = 20
	// maxCarriedPeriods bounds codecSelector.carriedWait, in periods. The follower reports less often than once per period,
	// so one report is spread over several periods.
	maxCarriedPeriods = 4
)

// codecSelector chooses the codec for "auto": none, then s2, then zstd, for as long as the link stays saturated. It
// decides once per period, which is the time between two ticks of the stream's supervisor.
type codecSelector struct {
	codec                                codec
	carriedWait                          time.Duration // reported waiting time that no period has used yet
	saturatedPeriods, unsaturatedPeriods int           // the number of consecutive periods with and without a saturated link
}

// observe takes the measurements of one period, and returns the codec for the next. starved is how long the follower
// waited for the link, less the leader's own delays, so it can be negative. compressing is how long the leader spent
// compressing.
func (s *codecSelector) observe(period, starved, compressing time.Duration) codec {
	// Attribute at most one period's length of waiting to this period, and carry the rest over to the following ones.
	s.carriedWait = min(max(s.carriedWait+starved, -maxCarriedPeriods*period), maxCarriedPeriods*period)
	waited := min(max(s.carriedWait, -period), period)
	s.carriedWait -= waited
	// The link counts as saturated if the follower waited for more than 60% of the period.
	if waited > period*3/5 {
		s.saturatedPeriods++
		s.unsaturatedPeriods = 0
	} else {
		s.saturatedPeriods = 0
		s.unsaturatedPeriods++
	}
	// Step up only while compressing takes less than 20% of the period: zstd takes several times as long as s2, and must
	// not become the bottleneck itself.
	hasSpareTime := compressing < period/5
	switch {
	case s.saturatedPeriods >= stepUpPeriods && s.codec < codecZstd && hasSpareTime:
		s.codec++
		s.saturatedPeriods = 0
	case s.unsaturatedPeriods >= stepDownPeriods && s.codec > codecNone:
		s.codec--
		s.unsaturatedPeriods = 0
	}
	return s.codec
}
