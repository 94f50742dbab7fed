package queuemodel

import (
	"fmt"
	"slices"
)

// The methods in this file say what a queue must show or do. Where they use the settled states, it must do so only eventually.

// recordOverhead is more than the bytes that a stored record has besides its value, even in a batch of its own.
const recordOverhead = 400

// settled returns the states of a job that remain once the broker has acted on every timer that it must act on.
func (m *model) settled(j *job, at span) states {
	if j.may(delayed) && m.mayPostpone(j.partition, at) {
		return j.after(locked|retrying, at.from)
	}
	return j.after(delayed|locked|retrying, at.from)
}

// mayPostpone reports whether a partition may keep jobs waiting that are due. While it is full, an occurrence of a schedule waits
// until the records up to the previous one are finished, and the later jobs wait with it.
func (m *model) mayPostpone(partition int32, at span) bool {
	var recurs, hasWork bool
	var size int64
	for _, j := range m.jobs {
		if j.partition != partition || !j.may(unfinished) {
			continue
		}
		size += int64(j.size) + recordOverhead
		recurs = recurs || j.kind == schedule && j.everyMs == frequentMs
		for s := range j.states { // a delayed job that nobody has seen is no excuse for its own postponement
			_, hidden := m.hidden(j, s, at)
			hasWork = hasWork || s.phase == uncommitted || s.phase&deliverable != 0 && !hidden && (j.offset >= 0 || j.everyMs > 0 || j.delayMs == 0)
		}
	}
	limit := m.current().maxBytes
	return limit > 0 && size >= limit && recurs && hasWork
}

// bytes returns the least that counts towards a partition's size limit now, and the most that may count eventually.
func (m *model) bytes(partition int32, at span) (least, most int64) {
	recurred := map[int]bool{} // a schedule waits in the record of its last occurrence, which is stored only once
	for _, j := range slices.Backward(m.jobs) {
		if j.partition != partition {
			continue
		}
		surely, possibly := j.kind != occurrence || !j.may(delayed), false
		for s := range j.states {
			hidden, _ := m.hidden(j, s, at)
			surely = surely && s.phase&unfinished != 0 && !(hidden && s.phase != delayed)
		}
		for s := range m.settled(j, at) {
			_, hidden := m.hidden(j, s, at)
			possibly = possibly || s.phase&unfinished != 0 && !(hidden && s.phase != delayed)
		}
		if surely && !j.compressed && !(j.kind == schedule && recurred[j.id]) {
			least += int64(j.size)
			recurred[j.id] = recurred[j.id] || j.kind == occurrence
		}
		if possibly {
			most += int64(j.size) + recordOverhead
		}
	}
	return least, most
}

// hasRoom reports whether a partition must eventually accept a batch, even after it has got some further bytes.
func (m *model) hasRoom(partition int32, further int64, at span) bool {
	_, most := m.bytes(partition, at)
	limit := m.current().maxBytes
	return limit == 0 || len(m.open) == 0 && most+further < limit
}

// owed returns a job that a receive must eventually get from some partitions, or nil.
func (m *model) owed(at span, partitions ...int32) *job {
	for _, j := range m.jobs {
		if slices.Contains(partitions, j.partition) && m.available(j, m.settled(j, at), at) {
			return j
		}
	}
	return nil
}

// owedOccurrence returns a frequent schedule that must still recur, or nil.
func (m *model) owedOccurrence() *job {
	c := m.current()
	for _, j := range m.jobs {
		if j.everyMs != frequentMs || j.kind != schedule || !j.must(delayed) || j.expiry(c).from < never || c.excludes(j.payload) {
			continue
		}
		seen := 0
		for _, other := range m.jobs {
			if other.id == j.id && other.offset >= 0 {
				seen++
			}
		}
		if seen < 2 {
			return j
		}
	}
	return nil
}

// owedLetter returns a job whose dead letter must eventually be listed, or nil.
func (m *model) owedLetter(at span) *job {
	for _, j := range m.jobs {
		if j.letter == unseen && (&job{states: m.settled(j, at)}).must(dead) {
			return j
		}
	}
	return nil
}

// figures are the displayed numbers of jobs. The key dead stands for those that wait for their dead letters.
type figures map[phase]int64

// lagging are the figures whose sum is the lag.
const lagging = deliverable | dead

// checkFigures checks each figure of a partition, and each sum of those that are counted at one moment.
func (m *model) checkFigures(partition int32, shown figures, at span, settled bool) error {
	for columns := phase(1); columns <= lagging; columns++ {
		if columns != delayed && columns&^lagging != 0 {
			continue
		}
		var sum int64
		for column, n := range shown {
			if column&columns != 0 {
				sum += n
			}
		}
		if least, most := m.count(columns, at, settled, partition); sum < least || sum > most {
			return fmt.Errorf("partition %d shows %d jobs as %v, but has %d to %d; it shows %v", partition, sum, columns, least, most, shown)
		}
	}
	return nil
}

// count returns the bounds of the sum of some figures.
func (m *model) count(columns phase, at span, settled bool, partitions ...int32) (least, most int64) {
	for _, j := range m.jobs {
		if !slices.Contains(partitions, j.partition) || !j.may(unfinished|dead) {
			continue
		}
		all, shownAs := j.states, phase(0)
		if settled {
			all = m.settled(j, at)
		}
		for s := range all {
			shownAs |= m.shownAs(j, s, at, settled)
		}
		if shownAs&^columns == 0 {
			least++
		}
		if shownAs&columns != 0 {
			most++
		}
	}
	return least, most
}

// shownAs returns the figures in which a job may count. The phase absent stands for none.
func (m *model) shownAs(j *job, s state, at span, settled bool) phase {
	switch {
	case s.phase == delayed && j.kind != occurrence:
		return delayed
	case s.phase == uncommitted && j.delayMs > 0:
		return delayed | absent
	case s.phase == dead && !settled:
		return dead | absent
	case s.phase&deliverable == 0:
		return absent
	}
	mayBeHidden, isHidden := m.hidden(j, s, at)
	mayBeBehind, isBehind := m.behindTransaction(j)
	c, whenHidden := m.current(), absent
	if s.attempts == 0 && c.excludes(j.payload) { // it counts only while its dead letter is being written
		whenHidden = dead | absent
	} else if c.expiredLetters {
		whenHidden = dead
	}
	shown := s.phase
	switch {
	case isBehind:
		return absent
	case isHidden:
		shown = whenHidden
	case mayBeHidden:
		shown |= whenHidden
	}
	if mayBeBehind {
		shown |= absent
	}
	return shown
}
