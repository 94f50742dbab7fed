package clock

import "time"

const (
	// toleranceMs is how far two clocks may differ and still agree.
	toleranceMs = 5000
	// jumpProbationMs is how long a node without a second opinion ignores a jump of its clock. If the jump was a
	// correction, delayed messages may be late for that long.
	jumpProbationMs = 15 * 60_000
	// settleMs is the time after a boot in which the first contact with a time server is expected to step the clock.
	settleMs = 10 * 60_000
	// maxDowntimeMs is the longest time between two boots that is believed at once.
	maxDowntimeMs = 24 * 60 * 60_000
	// verdictLifeMs is how long a verdict describes the node's clock. The reference outlasts it.
	verdictLifeMs = 60_000
)

// reading is the wall clock and the time since boot at one moment.
type reading struct{ wallMs, upMs int64 }

// base returns what the wall clock says the time of the boot was. A clock that runs steadily has a constant base, so this
// package stores and compares clocks by their bases.
func (r reading) base() int64 { return r.wallMs - r.upMs }

func distance(a, b int64) int64 { return max(a-b, b-a) }

// basis says where a node's reference comes from. The values are sent to other nodes and stored.
type basis string

const (
	undecided basis = ""
	unopposed basis = "unopposed"
	majority  basis = "majority"
	disputed  basis = "disputed"
)

// probation is a jump that is not accepted yet. It is zero if there is none.
type probation struct {
	Base    int64 `json:"base"` // after the jump
	SinceMs int64 `json:"since_up_ms"`
}

// servedMs returns for how long a clock has had the given base. A change of at least stepMs restarts the probation.
func (p *probation) servedMs(base, upMs, stepMs int64) int64 {
	if *p == (probation{}) || distance(base, p.Base) >= stepMs {
		*p = probation{base, upMs}
	}
	return upMs - p.SinceMs
}

// state is the state machine of a node's time. It is valid for one boot of the machine.
type state struct {
	Basis     basis `json:"basis"`
	VerdictMs int64 `json:"verdict_up_ms"`
	Reference int64 `json:"reference"`
	// Earliest and Latest are the bases of the most extreme clocks in a dispute.
	Earliest int64 `json:"earliest"`
	Latest   int64 `json:"latest"`
	// Wrong is set while the reference replaces the wall clock.
	Wrong bool      `json:"wrong"`
	Jump  probation `json:"jump"`
	// Floor is the base that continues the last time before the boot, or 0 if that is unknown.
	Floor  int64       `json:"floor"`
	Expiry expiryGuard `json:"expiry"`
}

// afterBoot returns the first state of a boot.
func afterBoot(last lastRun, r reading) state {
	if last.timeMs == 0 {
		return state{}
	}
	return state{Floor: last.timeMs - r.upMs, Expiry: resumeExpiry(last, r)}
}

// advance takes a reading of the clocks.
func (s *state) advance(r reading) {
	if s.Basis == undecided || s.Basis == unopposed && s.Floor != 0 && r.upMs < settleMs {
		s.Reference = r.base()
		if s.Floor != 0 {
			s.Reference = max(s.Reference, s.Floor)
		}
		s.distrustLongDowntime()
	}
	limit := int64(toleranceMs)
	if s.Wrong {
		limit /= 2 // so that a clock near the limit does not change its state again and again
	}
	s.Wrong = distance(r.base(), s.Reference) > limit
	if s.Basis != unopposed {
		s.Jump = probation{}
	} else if !s.Wrong || s.Jump.servedMs(r.base(), r.upMs, toleranceMs) >= jumpProbationMs {
		s.Reference, s.Wrong, s.Jump = r.base(), false, probation{}
	}
	if s.Basis != undecided {
		s.Expiry.advance(s.base(r), r.upMs)
	}
}

// distrustLongDowntime treats an implausible gap since the last run as a jump, unless other clocks can decide.
func (s *state) distrustLongDowntime() {
	if s.Basis == unopposed && s.Floor != 0 && s.Reference-s.Floor > maxDowntimeMs {
		s.Reference = s.Floor
	}
}

// base returns the base of the cluster's time.
func (s *state) base(r reading) int64 {
	if s.Wrong {
		return s.Reference
	}
	return r.base()
}

// bounds returns the bases of the earliest and the latest clock that may be right.
func (s *state) bounds(r reading) (earliest, latest int64) {
	switch base := s.base(r); s.Basis {
	case majority:
		return base, base
	case disputed:
		return min(base, s.Earliest), max(base, s.Latest)
	default:
		return min(base, r.base()), max(base, r.base())
	}
}

// report returns what the node tells the controller.
func (s *state) report(r reading) Report {
	if s.Basis == undecided {
		return Report{WallMs: r.wallMs}
	}
	return Report{WallMs: r.wallMs, KeptMs: s.base(r) + r.upMs}
}

// accept takes a verdict that the controller reached between sentMs, a time since boot, and r.
func (s *state) accept(v Verdict, sentMs int64, r reading) {
	s.advance(r)
	switch v.Basis {
	case majority, disputed:
		// A slow reply says little, so the reference moves no further than the verdict requires.
		s.Reference = min(max(s.Reference, v.TimeMs-r.upMs), v.TimeMs-sentMs)
		s.Earliest, s.Latest = v.EarliestMs-r.upMs, v.LatestMs-sentMs
		s.Floor = 0
	case unopposed:
		if s.Basis == undecided {
			s.Basis = unopposed
			s.distrustLongDowntime()
		}
	default:
		return
	}
	s.Basis, s.VerdictMs = v.Basis, r.upMs
	s.advance(r)
}

// compare takes a broker's report on the active controller, and accepts the verdict that it returns.
func (s *state) compare(p *poll, broker int32, report Report, e Electorate, r reading) Verdict {
	p.add(broker, report, r.upMs, e)
	p.add(e.Self, s.report(r), r.upMs, e)
	v := p.verdict(r.upMs, e)
	s.accept(v, r.upMs, r)
	return v
}

// Trust says what is known about a node's wall clock.
type Trust uint8

const (
	Unknown  Trust = iota // it has not been compared lately, as on a controller that is neither active nor a broker
	Trusted               // it shows the cluster's time
	Wrong                 // it differs from the majority or has jumped, and the node does not use it
	Disputed              // the nodes' clocks differ, and no majority says which is right
)

func (t Trust) String() string { return [...]string{"unknown", "trusted", "wrong", "disputed"}[t] }

// Status describes a node's wall clock.
type Status struct {
	Trust  Trust
	Offset time.Duration // how far the wall clock is ahead of the cluster's time
}

func (s *state) status(r reading) Status {
	status := Status{Trusted, time.Duration(r.base()-s.Reference) * time.Millisecond}
	switch {
	case s.Basis == undecided, s.Basis != unopposed && r.upMs-s.VerdictMs > verdictLifeMs:
		status.Trust = Unknown
	case s.Basis == disputed:
		status.Trust = Disputed
	case s.Wrong:
		status.Trust = Wrong
	}
	return status
}

// times is the output of a state at one reading. Its offsets are added to the wall clock.
type times struct {
	status  Status
	decided bool

	offsetMs, earliestOffsetMs, latestOffsetMs, expiryOffsetMs int64
	// jumpedToMs is the cluster's time just after a jump that expiry still ignores, or 0.
	jumpedToMs int64
}

func (s *state) times(r reading) times {
	earliest, latest := s.bounds(r)
	return times{
		status: s.status(r), decided: s.Basis != undecided,
		offsetMs: s.base(r) - r.base(), earliestOffsetMs: earliest - r.base(), latestOffsetMs: latest - r.base(),
		expiryOffsetMs: min(earliest, s.Expiry.Base) - r.base(), jumpedToMs: s.Expiry.Jump.Base + s.Expiry.Jump.SinceMs,
	}
}

func (t *times) expiryMs(wallMs int64) int64 {
	if !t.decided {
		return 0
	}
	return wallMs + t.expiryOffsetMs
}

// ageMs lets timestamps from after an ignored jump age by the new time, so that the disk does not fill up meanwhile.
func (t *times) ageMs(ms, wallMs int64) int64 {
	switch {
	case !t.decided:
		return 0
	case t.jumpedToMs != 0 && ms >= t.jumpedToMs:
		return wallMs + t.earliestOffsetMs - ms
	}
	return t.expiryMs(wallMs) - ms
}
