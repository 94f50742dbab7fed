package leader

import "time"

// observation is the log start offset and the high watermark of the source's partition, as reported at the time atMs.
type observation struct{ start, end, atMs int64 }

// progress follows how far a copy is behind. It has no clock.
type progress struct {
	latest observation // end is -1 before the first one
	// goal is an earlier observation, so that a copy that is always a little behind still reaches one.
	goal    observation
	reached observation // the last one whose records are all committed here
	silence silence     // the last one
	heardMs int64
	writes  writes
	// timestampMs is the highest timestamp that has been copied.
	timestampMs int64
}

// writes follows when the source's partition grows.
type writes struct {
	lastMs int64 // 0 if it has not been seen to grow
	// pauseMs is the longest recent pause after which the writes went on, at resumedMs.
	pauseMs, resumedMs int64
	quietMs            int64 // see Partition.QuietMs
}

const (
	// quietMarginMs is how much longer than in its recent pauses a partition must rest for its producers to count as stopped.
	quietMarginMs = 10_000
	// maxPauseMs bounds those pauses, because the applications are down while a promotion waits.
	maxPauseMs = 60_000
)

func (w *writes) see(before, now observation) {
	switch pauseMs := now.atMs - w.lastMs; {
	case before.end < 0 && now.end > 0: // the last record may have only just been written
		w.quietMs = now.atMs + quietMarginMs
	case before.end >= 0 && now.end > before.end:
		if now.atMs-w.resumedMs > 2*maxPauseMs {
			w.pauseMs = 0
		}
		if w.pauseMs <= pauseMs && pauseMs <= maxPauseMs {
			w.pauseMs, w.resumedMs = pauseMs, now.atMs
		}
		w.lastMs, w.quietMs = now.atMs, now.atMs+w.pauseMs+quietMarginMs
	}
}

// silence is a period without observations. The source has written the offsets below end before the period was over.
type silence struct{ sinceMs, end int64 }

// maxSilenceMs is the longest period in which a config of the source is assumed not to change, take effect and change back.
const maxSilenceMs = 10_000

// hear must precede the use of a response that describes the source at s.atMs. completeMs is as in view.
func (p *progress) hear(s observation, completeMs, highWatermark int64) {
	last := max(p.heardMs, completeMs)
	if last != 0 && s.atMs-last > maxSilenceMs {
		if highWatermark >= p.silence.end {
			p.silence.sinceMs = last
		}
		p.silence.end = s.end
	}
	p.heardMs = s.atMs
}

func newProgress() progress { return progress{latest: observation{end: -1}} }

// see adds an observation.
func (p *progress) see(s observation, highWatermark int64) {
	p.advance(highWatermark)
	p.writes.see(p.latest, s)
	p.latest = s
	if p.goal.atMs == 0 {
		p.goal = s
	}
	p.advance(highWatermark)
}

// advance takes the local high watermark.
func (p *progress) advance(highWatermark int64) {
	switch {
	case p.latest.atMs == 0:
	case highWatermark >= p.latest.end:
		p.reached, p.goal = p.latest, observation{}
	case p.goal.atMs != 0 && highWatermark >= p.goal.end:
		p.reached, p.goal = p.goal, p.latest
	}
}

// freshMs is the age up to which an observation counts as current. An idle lane gets a response every fetchWait.
const freshMs = int64(3 * fetchWait / time.Millisecond)

// lagMs returns the age of the oldest change that may be missing. sinceMs is when the leader began to look.
func (p *progress) lagMs(nowMs, sinceMs int64) int64 {
	switch {
	case p.reached == p.latest && nowMs-p.latest.atMs < freshMs:
		return 0
	case p.reached.atMs != 0:
		sinceMs = max(p.reached.atMs, p.timestampMs)
	case p.timestampMs > 0:
		sinceMs = p.timestampMs
	}
	return max(nowMs-sinceMs, 0)
}

// rate estimates how fast a total grows, from samples of it.
type rate struct {
	samples [10]struct{ total, atMs int64 } // a ring
	n       int
}

func (r *rate) add(total, atMs int64) {
	s := &r.samples[r.n%len(r.samples)]
	s.total, s.atMs = total, atMs
	r.n++
}

// perSecond returns the mean over the samples, or 0 if there are too few.
func (r *rate) perSecond() int64 {
	if r.n < 2 {
		return 0
	}
	first, last := r.samples[max(r.n-len(r.samples), 0)%len(r.samples)], r.samples[(r.n-1)%len(r.samples)]
	return (last.total - first.total) * 1000 / max(last.atMs-first.atMs, 1)
}

// throttle spaces out fetches.
type throttle struct{ freeAt time.Time }

// maxThrottleBurst is how much unused time a throttle saves up.
const maxThrottleBurst = 100 * time.Millisecond

// charge counts bytes that have arrived.
func (t *throttle) charge(bytes int, perSecond int64, now time.Time) {
	if earliest := now.Add(-maxThrottleBurst); t.freeAt.Before(earliest) {
		t.freeAt = earliest
	}
	t.freeAt = t.freeAt.Add(time.Duration(float64(bytes) / float64(perSecond) * float64(time.Second)))
}
