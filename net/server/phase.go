package server

import (
	"iter"
	"time"

	"millrace/net/wait"
	"millrace/net/wire"
)

// This file splits the latency of Produce and Fetch requests into phases, so that the metrics show where slow requests
// spend their time. Each request carries a phaseTimer. When its response has been sent, the time of each phase is added to
// a histogram of the loop.

// Phase is what a Produce or Fetch request is spending its time on. A request begins in PhaseQueue, and its reply puts it
// in PhaseSend. The handler declares the phases between them.
type Phase uint8

const (
	PhaseQueue       Phase = iota // waiting behind earlier requests, or running on a CPU
	PhaseDisk                     // waiting for this node's disk
	PhaseReplication              // waiting for other replicas
	PhaseSend                     // the response is first in its connection's queue, and not yet completely written
	// PhaseIdle is a wait that says nothing about the broker's speed, such as a long poll. It is not recorded.
	PhaseIdle
)

func (p Phase) String() string { return [...]string{"queue", "disk", "replication", "send", "idle"}[p] }

// timedAPIs is the number of API keys whose phases are recorded: Produce (0) and Fetch (1).
const timedAPIs = wire.KeyFetch + 1

// phaseTimer divides the life of a request into phases. Its times count from Request.Arrived.
type phaseTimer struct {
	current    Phase
	phaseStart time.Duration // the age of the request when the current phase began
	spent      [PhaseIdle + 1]time.Duration
}

// Enter ends the request's current phase and begins p. Only the owner of the request may call it: the handler until the
// reply, and then the loop.
func (r *Request) Enter(p Phase) { r.EnterAt(p, time.Since(r.Arrived)) }

// EnterAt is Enter for a change that happened when the request had the given age. A phase cannot begin before its predecessor.
func (r *Request) EnterAt(p Phase, age time.Duration) {
	t := &r.timer
	age = max(age, t.phaseStart)
	t.spent[t.current] += age - t.phaseStart
	t.current, t.phaseStart = p, age
}

// timed reports whether r is a Produce or Fetch request that has not failed. Only the phases of such requests are recorded.
// The conversion to uint16 excludes negative API keys.
func (r *Request) timed() bool { return uint16(r.Header.APIKey) < timedAPIs && !r.failed }

// beginSend is called when r becomes the head of its connection's queue. If r is already answered, it has been in PhaseSend
// since its reply, and beginSend moves the start of that phase to now. The time that r waited for earlier responses is thus
// left out, because the earlier requests have recorded it.
func (r *Request) beginSend(now time.Time) {
	if r.ready && r.timed() {
		r.timer.phaseStart = max(r.timer.phaseStart, now.Sub(r.Arrived))
	}
}

// endSend records the phases of r, whose response has been sent, and starts the send phase of the next request.
func (l *loop) endSend(r *Request) {
	now := l.now
	if r.timed() {
		age := time.Since(r.Arrived)
		r.EnterAt(PhaseIdle, age) // ends the send phase
		l.recordPhases(r)
		now = r.Arrived.Add(age) // more recent than l.now, and needs no further clock read
	}
	if r.next != nil {
		r.next.beginSend(now)
	}
}

// recordPhases adds the phases of r to the loop's histograms. It includes the phases that took no time, so that the means
// of the phases add up. Only Produce has a replication phase.
func (l *loop) recordPhases(r *Request) {
	for p := range PhaseIdle { // all phases but PhaseIdle, which is the last
		if p != PhaseReplication || r.Header.APIKey == wire.KeyProduce {
			l.phases[r.Header.APIKey][p].Record(r.timer.spent[p], firstDurationBound)
		}
	}
}

// PhaseKey names one phase of one API.
type PhaseKey struct {
	APIKey int16
	Phase  Phase
}

// Phases yields the histogram of each phase of Produce and Fetch, once the API has had a request.
func (s *Server) Phases() iter.Seq2[PhaseKey, wait.Histogram] {
	return func(yield func(PhaseKey, wait.Histogram) bool) {
		for key := range int16(timedAPIs) {
			for p := range PhaseIdle {
				sum, nonEmpty := s.sumDurations(func(l *loop) *wait.HistogramCounters { return &l.phases[key][p] })
				if nonEmpty && !yield(PhaseKey{key, p}, sum) {
					return
				}
			}
		}
	}
}
