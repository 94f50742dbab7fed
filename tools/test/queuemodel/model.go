package queuemodel

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// span is an interval of time in Unix milliseconds, including both ends.
type span struct{ from, to int64 }

const never = math.MaxInt64 / 2

func (s span) plus(ms int64) span { return span{s.from + ms, s.to + ms} }

// phase is a stage in the life of a job. Each is a bit, so a phase can also be a set of them.
type phase uint16

const (
	uncommitted phase = 1 << iota
	delayed
	ready
	locked
	retrying
	accepted
	dead // given up, with a dead letter if the queue has them
	expired
	cancelled
	purged
	deleted // by DeleteRecords
	absent  // refused, aborted or not stored

	deliverable = ready | locked | retrying
	unfinished  = uncommitted | delayed | deliverable
	finished    = accepted | dead | expired | cancelled | purged | deleted | absent
)

var phaseNames = strings.Fields("uncommitted delayed ready locked retrying accepted dead expired cancelled purged deleted absent")

func (p phase) String() string {
	var names []string
	for i, name := range phaseNames {
		if p&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, "|")
}

// The reasons of dead letters.
const rejected, overLimit, tooOld, unmatched = "rejected", "delivery_limit", "expired", "filtered"

// state is one state in which a job may be.
type state struct {
	phase    phase
	attempts int
	stored   int    // the attempts that no failover forgets
	owner    int    // of the lock
	reason   string // for being dead
}

// unknownOwner has the locks of a receive whose response was lost.
const unknownOwner = -1

// states maps each possible state to when its timer ends: the delay, the lock or the back-off.
type states map[state]span

// add reports whether it has added a possibility.
func (all states) add(s state, end span) bool {
	old, known := all[s]
	if known {
		end = span{min(old.from, end.from), max(old.to, end.to)}
	}
	all[s] = end
	return !known || end != old
}

// job is one record that the queue may deliver, or a schedule.
type job struct {
	payload
	kind        jobKind
	sentAt      int64 // the offset that its producer was told, or -1
	offset      int64 // at which it is delivered, or -1 while that is unknown
	due         span  // if it has a delay
	stamp       span  // the timestamp from which its age counts
	firstExpiry int64 // the earliest under any settings so far, or 0
	states      states
	letter      letterState
	overtaken   bool // by a purge, while its dead letter may have been on its way
	inOrder     bool // it has been delivered since the queue became ordered
	exempt      bool // it may have been delivered before that
	compressed  bool // by a redrive, so its stored size is unknown
	recurred    int  // of a schedule: how many of its occurrences the model has
}

type jobKind int

const (
	plain      jobKind = iota
	schedule           // stays delayed, and is never delivered itself
	occurrence         // of the schedule with the same ID
)

type letterState int

const (
	unseen letterState = iota
	listed
	sentBack
)

func (j *job) phases() (all phase) {
	for s := range j.states {
		all |= s.phase
	}
	return all
}

func (j *job) may(p phase) bool  { return j.phases()&p != 0 }
func (j *job) must(p phase) bool { return j.phases()&^p == 0 }

// after returns the states that remain once the broker has acted on the timers of some phases that have surely ended at a time.
func (j *job) after(timed phase, at int64) states {
	all := maps.Clone(j.states)
	maps.DeleteFunc(all, func(s state, end span) bool { return s.phase&timed != 0 && end.to < at })
	return all
}

// change replaces each state with those that f returns. If none is left, it changes nothing and returns an error.
func (j *job) change(what string, f func(s state, end span, next states)) error {
	next := states{}
	for s, end := range j.states {
		f(s, end, next)
	}
	if len(next) == 0 {
		return fmt.Errorf("%s: %v", what, j)
	}
	j.states = next
	return nil
}

// keep is change that only removes states.
func (j *job) keep(what string, f func(state) bool) error {
	return j.change(what, func(s state, end span, next states) {
		if f(s) {
			next.add(s, end)
		}
	})
}

// finish makes the job end in a phase if it is in one of others. Unless that is certain, it may also go on.
func (j *job) finish(from, to phase, certain bool) {
	for s := range maps.Clone(j.states) {
		if s.phase&from != 0 {
			if certain {
				delete(j.states, s)
			}
			j.states.add(state{phase: to}, span{})
		}
	}
}

func (j *job) String() string {
	var all []string
	for s, end := range j.states {
		text := s.phase.String()
		if s.attempts > 0 || s.reason != "" {
			text += strings.TrimSuffix(fmt.Sprintf(" after %d attempts, %s", s.attempts, s.reason), ", ")
		}
		if end.from > 0 {
			text += " until " + clock(end.from)
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return fmt.Sprintf("job %v at offset %d can be [%s]", j.payload, j.offset, strings.Join(slices.Compact(all), "; "))
}

// model is everything that a queue may be after the observations so far.
type model struct {
	settings []settings // that may apply; more than one during a change
	jobs     []*job
	open     []*job // the jobs of the open transaction
	conditions
}

// conditions say what may happen unseen.
type conditions struct {
	disturbed bool // a failover, or the loss of a connection
	lossy     bool // a delivery whose response is lost
}

// current returns the settings. No request but the change itself is sent while they change.
func (m *model) current() settings { return m.settings[len(m.settings)-1] }

// advance adds every state that the jobs can reach by themselves until a time. It removes none, because any timer may be late.
func (m *model) advance(now int64) {
	for _, j := range m.jobs {
		if j.kind == schedule {
			m.recur(j, now)
		}
	}
	for _, j := range m.jobs {
		for _, c := range m.settings {
			j.firstExpiry = min(cmp.Or(j.firstExpiry, never), j.expiry(c).from)
		}
		for changed := j.may(unfinished | dead); changed; {
			changed = false
			for s, end := range j.states {
				for _, c := range m.settings {
					m.steps(j, s, end, c, now, func(s state, end span) { changed = j.states.add(s, end) || changed })
				}
			}
		}
	}
}

// steps calls add for each state that can follow s without a request.
func (m *model) steps(j *job, s state, end span, c settings, now int64, add func(state, span)) {
	switch {
	case end.from > now:
	case s.phase == delayed:
		add(state{phase: ready}, span{})
	case s.phase == locked:
		add(c.failed(s, end))
	case s.phase == retrying:
		add(state{phase: ready, attempts: s.attempts, stored: s.stored}, span{})
	}
	if s.phase == retrying && j.firstExpiry <= now { // a back-off ends at the expiry that held when the job was delivered
		add(state{phase: ready, attempts: s.attempts, stored: s.stored}, span{})
	}
	if s.phase&(ready|retrying) != 0 {
		switch {
		case j.expiry(c).from > now:
		case c.expiredLetters:
			add(state{phase: dead, attempts: s.attempts, stored: s.stored, reason: tooOld}, span{})
		default:
			add(state{phase: expired}, span{})
		}
		if s.attempts == 0 && c.excludes(j.payload) {
			add(state{phase: dead, reason: unmatched}, span{})
		}
		if s.attempts >= c.attempts { // the limit was lowered
			add(state{phase: dead, attempts: s.attempts, stored: s.stored, reason: overLimit}, span{})
		}
	}
	if !m.disturbed {
		return
	}
	// A failover ends locks and back-offs, and forgets the attempts that are not stored.
	for n := s.stored; n < s.attempts || n == s.attempts && s.phase == retrying; n++ {
		add(state{phase: ready, attempts: n, stored: s.stored}, span{})
	}
	switch {
	case s.phase == locked: // a connection is lost
		add(c.failed(s, span{0, 0}))
	case s.phase == ready && m.lossy:
		add(state{phase: locked, attempts: s.attempts + 1, stored: s.stored, owner: unknownOwner}, span{0, now + c.lockMs})
	}
}

// removable returns the phases in which deleting the job's record ends the job. A dead letter needs the record until it is written.
func (j *job) removable() phase {
	p := deliverable
	if j.letter == unseen {
		p |= dead
	}
	if j.delayMs == 0 {
		p |= uncommitted
	}
	return p
}

// failed returns what follows a lock that ends at some time without success.
func (c settings) failed(s state, at span) (state, span) {
	next := state{phase: ready, attempts: s.attempts, stored: s.stored}
	switch {
	case s.attempts >= c.attempts:
		next.phase, next.reason = dead, overLimit
	case c.backoffMs > 0:
		next.phase = retrying
		return next, at.plus(min(c.backoffMs<<(s.attempts-1), maxBackoffMs))
	}
	return next, span{}
}

func (c settings) excludes(p payload) bool { return c.filter != "" && c.filter != p.color }

// expiry returns when the job expires. The lower of its own TTL and the queue's counts.
func (j *job) expiry(c settings) span {
	switch {
	case j.ttlMs > 0 && (c.ttlMs == 0 || j.ttlMs < c.ttlMs):
		return j.stamp.plus(j.ttlMs)
	case c.ttlMs > 0:
		return j.stamp.plus(c.ttlMs)
	}
	return span{never, never}
}

// recur adds the occurrences that a schedule may have had. Only the first is certain, because missed ones are left out.
func (m *model) recur(j *job, now int64) {
	const rounding = 1000 // an occurrence is at a whole second
	for j.may(delayed) && j.due.from+int64(j.recurred)*j.everyMs-rounding <= now {
		m.addOccurrence(j, states{{phase: absent}: {}, {phase: ready}: {}})
	}
}

func (m *model) addOccurrence(of *job, initial states) {
	of.recurred++
	m.jobs = append(m.jobs, &job{payload: of.payload, kind: occurrence, sentAt: -1, offset: -1, due: of.due, stamp: span{of.due.from, never}, states: initial})
}

// begin adds the first state of a job that is stored and committed.
func (j *job) begin(next states) {
	switch {
	case j.kind == schedule:
		next.add(state{phase: delayed}, span{never, never})
	case j.delayMs > 0:
		next.add(state{phase: delayed}, j.due)
	default:
		next.add(state{phase: ready}, span{})
	}
}

// hidden reports whether a job in a deliverable state may be, and whether it must be, out of the group's reach during an interval.
func (m *model) hidden(j *job, s state, at span) (may, must bool) {
	if s.phase == locked {
		return false, false
	}
	c := m.current()
	must = j.expiry(c).to < at.from || s.attempts == 0 && c.excludes(j.payload)
	return must || j.expiry(c).from <= at.to, must
}

// behindTransaction reports whether a job may be, and whether it must be, behind the first record of the open transaction.
func (m *model) behindTransaction(j *job) (may, must bool) {
	for _, t := range m.open {
		if t.partition == j.partition && (j.offset < 0 || j.offset > t.sentAt) {
			may, must = true, must || j.offset >= 0 && t.must(uncommitted)
		}
	}
	return may, must
}

// available reports whether a job can surely be delivered throughout an interval, if it is in one of some states.
func (m *model) available(j *job, all states, at span) bool {
	for s := range all {
		if hidden, _ := m.hidden(j, s, at); hidden || s.phase != ready {
			return false
		}
	}
	behind, _ := m.behindTransaction(j)
	return !behind && !slices.ContainsFunc(m.jobs, func(other *job) bool {
		return m.sharesKey(j, other) && other.may(deliverable) && (j.offset < 0 || other.offset < j.offset)
	})
}

func (m *model) sharesKey(a, b *job) bool {
	return m.current().ordered && a != b && a.key != "" && a.key == b.key && a.partition == b.partition
}
