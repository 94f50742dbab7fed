package queuemodel

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The methods in this file tell the model what a request has returned. They remove the states that disagree with it, and return
// an error if a job has none left. at is the time from before the request until after the response.

// result says whether a request has taken effect.
type result int

const (
	done result = iota
	refused
	unknown
)

func (r result) String() string { return [...]string{"done", "refused", "unknown"}[r] }

// sent adds the jobs of one batch. Their delays and ages count from its acceptance.
func (m *model) sent(at span, batch []payload, base int64, r result, transactional bool) error {
	c := m.current()
	if least, _ := m.bytes(batch[0].partition, at); r == done && c.maxBytes > 0 && least >= c.maxBytes {
		return fmt.Errorf("a batch was accepted although the partition has at least %d bytes to do, and a limit of %d", least, c.maxBytes)
	}
	if r == refused {
		return nil
	}
	for i, p := range batch {
		j := &job{payload: p, sentAt: -1, offset: -1, due: at.plus(p.delayMs), stamp: at, states: states{}}
		if r == done {
			j.sentAt = base + int64(i)
		} else {
			j.states.add(state{phase: absent}, span{})
		}
		if p.delayMs > 0 {
			j.stamp = span{j.due.from, never}
		} else {
			j.offset = j.sentAt
		}
		if p.everyMs > 0 {
			j.kind = schedule
		}
		m.jobs = append(m.jobs, j)
		if transactional {
			j.states.add(state{phase: uncommitted}, span{})
			m.open = append(m.open, j)
		} else {
			m.store(j, j.states)
		}
	}
	return nil
}

// store adds the first state of a job to next, and the first occurrence of a schedule.
func (m *model) store(j *job, next states) {
	j.begin(next)
	if j.kind == schedule {
		first := states{{phase: delayed}: j.due}
		if j.may(finished) {
			first.add(state{phase: absent}, span{})
		}
		m.addOccurrence(j, first)
	}
}

func (m *model) transactionEnded(commit bool) {
	for _, j := range m.open {
		if !commit {
			j.finish(uncommitted, absent, true)
		} else if j.may(uncommitted) {
			m.store(j, j.states)
			delete(j.states, state{phase: uncommitted})
		}
	}
	m.open = nil
}

// sighting is a job's record in a delivery or in a dead letter.
type sighting struct {
	id        int // 0 in a dead letter without content
	partition int32
	offset    int64
	attempts  int
	stamp     int64  // of a delivery
	reason    string // of a dead letter
}

func (s sighting) String() string {
	return fmt.Sprintf("#%d at %d:%d (attempt %d%s)", s.id, s.partition, s.offset, s.attempts, strings.TrimSuffix(", "+s.reason, ", "))
}

// find returns the job that has a record. A job whose offset was unknown gets it. A job has one offset, so a message that is
// released twice, or sent back twice, is not found.
func (m *model) find(s sighting, p phase) (*job, error) {
	var free, others []*job
	for _, j := range m.jobs {
		switch {
		case j.id != s.id || j.partition != s.partition || j.kind == schedule:
		case j.offset == s.offset:
			return j, nil
		case j.offset < 0 && j.may(p):
			free = append(free, j)
		default:
			others = append(others, j)
		}
	}
	if len(free) == 0 {
		return nil, fmt.Errorf("%v is early, a duplicate, or a job that has ended: %v", s, others)
	}
	// The oldest free occurrence stands for the delivered one, although it may itself have become a dead letter unseen.
	for i := len(free) - 1; i > 0 && p == ready && free[i].kind == occurrence; i-- {
		for earlier, end := range free[i-1].states {
			if earlier.phase == dead {
				free[i].states.add(earlier, end)
			}
		}
	}
	free[0].offset = s.offset
	return free[0], nil
}

// received locks the jobs of one response, which are in the order of partition and offset.
func (m *model) received(at span, owner int, all []sighting) error {
	c := m.current()
	var jobs []*job
	for _, got := range all {
		j, err := m.find(got, ready)
		if err != nil {
			return err
		}
		if got.stamp < j.stamp.from || got.stamp > min(j.stamp.to, at.to) {
			return fmt.Errorf("%v has the timestamp %s, but its age should count from %s", got, clock(got.stamp), clock(j.stamp.from))
		}
		j.stamp = span{got.stamp, got.stamp}
		if _, behind := m.behindTransaction(j); behind {
			return fmt.Errorf("%v was delivered from behind an open transaction", got)
		}
		err = j.change(fmt.Sprintf("%v was delivered, but is not due, is hidden, or has another attempt", got), func(s state, _ span, next states) {
			if _, hidden := m.hidden(j, s, at); s.phase == ready && s.attempts == got.attempts-1 && !hidden {
				next.add(state{phase: locked, attempts: got.attempts, stored: s.stored, owner: owner}, at.plus(c.lockMs))
			}
		})
		if err = cmp.Or(err, m.checkKeyOrder(j)); err != nil {
			return err
		}
		jobs = append(jobs, j)
	}
	if !c.priorities || m.disturbed {
		return nil
	}
	for _, j := range jobs {
		for _, other := range m.jobs {
			first := other.priority > j.priority || other.priority == j.priority && other.offset >= 0 && other.offset < j.offset
			if first && other.partition == j.partition && m.available(other, other.states, at) {
				return fmt.Errorf("out of priority order: %v was delivered before %v", j.payload, other)
			}
		}
	}
	return nil
}

// checkKeyOrder ends the earlier jobs with the key of one that was delivered.
func (m *model) checkKeyOrder(j *job) error {
	if !m.current().ordered || j.exempt {
		return nil
	}
	j.inOrder = true
	for _, other := range m.jobs {
		switch {
		case !m.sharesKey(j, other) || other.offset < 0:
		case other.offset > j.offset && other.inOrder:
			return fmt.Errorf("out of key order: %v was delivered after %v", j.payload, other)
		case other.offset < j.offset:
			if err := other.end(fmt.Sprintf("out of key order: %v was delivered before an earlier job had ended", j.payload)); err != nil {
				return err
			}
		}
	}
	return nil
}

// end notes that the job has ended in a way that no failover undoes.
func (j *job) end(otherwise string) error {
	return j.change(otherwise, func(s state, _ span, next states) {
		if s.phase&finished != 0 {
			s.stored = s.attempts
			next.add(s, span{})
		}
	})
}

// verdict is a type of acknowledgement, with the value that it has in the protocol.
type verdict int8

const (
	accept verdict = iota + 1
	release
	reject
	extend
)

func (v verdict) String() string {
	return [...]string{"gap", "accept", "release", "reject", "extend"}[v]
}

// acknowledged applies a verdict. As in Kafka, a share session may acknowledge a record that has ended, without any effect.
func (m *model) acknowledged(at span, got sighting, owner int, inSession bool, v verdict, r result) error {
	j, err := m.find(got, 0)
	if err != nil {
		return err
	}
	c := m.current()
	return j.change(fmt.Sprintf("%v of %v was %v", v, got, r), func(s state, end span, next states) {
		holds := s.phase == locked && s.owner == owner
		if r == unknown || !holds && (r == refused || s.phase&(purged|deleted) != 0 || inSession && s.phase&finished != 0) {
			next.add(s, end)
		}
		if !holds || r == refused {
			return
		}
		if r == done && v != extend {
			s.stored = s.attempts
		}
		switch v {
		case accept:
			next.add(state{phase: accepted}, span{})
		case release:
			next.add(c.failed(s, at))
		case reject:
			next.add(state{phase: dead, attempts: s.attempts, stored: s.stored, reason: rejected}, span{})
		case extend:
			next.add(s, at.plus(c.lockMs))
		}
	})
}

// disconnected ends the locks of a share session.
func (m *model) disconnected(at span, owner int, r result) {
	for _, j := range m.jobs {
		_ = j.change("", func(s state, end span, next states) { // every state has a successor
			if s.phase == locked && s.owner == owner {
				next.add(m.current().failed(s, at))
				if r == done {
					return
				}
			}
			next.add(s, end)
		})
	}
}

// cancelled applies the answer to the cancellation of a delayed message or a schedule. r is refused if it no longer waited.
func (m *model) cancelled(id int, r result) (err error) {
	first := slices.IndexFunc(m.jobs, func(j *job) bool { return j.id == id })
	j := m.jobs[first]
	switch r {
	case done:
		err = j.keep("a job was cancelled that does not wait", func(s state) bool { return s.phase&(delayed|cancelled) != 0 })
	case refused:
		return j.keep("a job that waits could not be cancelled", func(s state) bool { return s.phase != delayed })
	}
	for _, other := range m.jobs {
		if other == j || other.id == id && other.kind == occurrence {
			other.finish(delayed, cancelled, r == done)
		}
	}
	return err
}

// purged ends all jobs. The dead letter of a job that was given up may still be written.
func (m *model) purged() {
	for _, j := range m.jobs {
		j.overtaken = j.overtaken || j.letter == unseen && j.may(dead)
		j.finish(j.removable(), purged, false)
		j.finish(unfinished, purged, true)
		_ = j.end("") // no state is unfinished
	}
}

// trimmed notes a DeleteRecords, which may end any job that does not wait.
func (m *model) trimmed() {
	for _, j := range m.jobs {
		j.finish(j.removable(), deleted, false)
	}
}

// altering begins a change of the settings, and altered ends it.
func (m *model) altering(next settings) { m.settings = append(m.settings, next) }

func (m *model) altered() {
	if m.settings[0].ordered != m.current().ordered {
		for _, j := range m.jobs {
			j.inOrder, j.exempt = false, false
			for s := range j.states {
				j.exempt = j.exempt || s.attempts > 0
			}
		}
	}
	m.settings = []settings{m.current()}
}

// listed checks a complete list of the dead letters.
func (m *model) listed(letters []sighting) error {
	var seen []*job
	for _, got := range letters {
		if got.id == 0 { // its record was deleted before it could be copied
			if !slices.ContainsFunc(m.jobs, func(j *job) bool { return (j.offset < 0 || j.offset == got.offset) && j.may(deleted) }) {
				return fmt.Errorf("the dead letter of %v has no content", got)
			}
			continue
		}
		j, err := m.find(got, dead)
		switch {
		case err != nil:
			return err
		case j.letter == sentBack || slices.Contains(seen, j):
			return fmt.Errorf("the dead letter of %v is listed twice, or after it was sent back", got)
		}
		what := fmt.Sprintf("there is a dead letter of %v", got)
		err = j.keep(what, func(s state) bool { return s.phase == dead && s.reason == got.reason && s.attempts == got.attempts })
		if err = cmp.Or(err, j.end(what)); err != nil {
			return err
		}
		j.letter, seen = listed, append(seen, j)
	}
	for _, j := range m.jobs {
		if j.letter == listed && !slices.Contains(seen, j) && !m.disturbed {
			return fmt.Errorf("a dead letter has disappeared: %v", j)
		}
	}
	return nil
}

// sentBack adds the new job that a dead letter becomes. It has no delay and no TTL of its own.
func (m *model) sentBack(at span, letter sighting) error {
	j, err := m.find(letter, 0)
	if err != nil {
		return err
	}
	p := j.payload
	j.letter, p.delayMs, p.ttlMs = sentBack, 0, 0
	m.jobs = append(m.jobs, &job{payload: p, sentAt: -1, offset: -1, stamp: at, compressed: true, states: states{{phase: ready}: {}}})
	return nil
}

// emptied notes that the queue shows no job.
func (m *model) emptied() (err error) {
	for _, j := range m.jobs {
		err = errors.Join(err, j.end("the queue shows no job, but one has not ended"))
	}
	return err
}

// traced applies what a trace says about the end of a job.
func (m *model) traced(got sighting, as phase) error {
	j, err := m.find(got, 0)
	if err != nil {
		return err
	}
	if as&purged != 0 && j.overtaken && j.letter != unseen {
		as |= dead
	}
	return j.keep(fmt.Sprintf("the trace says %v", as), func(s state) bool { return s.phase&as != 0 })
}
