package window

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"millrace/broker/api/share/outcome"
)

// entry is a record of the log, with its state in the group.
type entry struct {
	level  int8
	kind   Kind
	hidden bool
	record
	durable record // the state after the last write
}

// wanted reports whether the record must be delivered now.
func (e *entry) wanted() bool {
	return e.state == Available && !e.hidden && (e.kind == Deliverable || e.kind != PastTTL && e.deliveries > 0)
}

// storedLevel is what the coordinator keeps for one window.
type storedLevel struct {
	start   int64
	offsets map[int64]Stored
}

// setModel follows a Set through random events. It knows the level of each record, which the Set does not.
type setModel struct {
	t        *testing.T
	rng      *rand.Rand
	s        *Set
	limits   Limits
	priority bool
	now      time.Time
	log      []entry
	levels   []int8 // that the producer uses
	stored   [Levels]storedLevel
}

func TestSetDeliversByPriorityAndLosesNothing(t *testing.T) {
	for seed := range uint64(120) {
		m := &setModel{t: t, rng: rand.New(rand.NewPCG(seed, 1)), s: NewSet(0), now: time.Unix(1, 0), priority: seed%8 > 0}
		m.limits = Limits{
			MaxUnfinished: 5 + m.rng.Int64N(60), DeliveryLimit: 100, LockDuration: 20 * time.Second,
			Backoff:     Backoff{Initial: time.Duration(m.rng.IntN(2)) * time.Second, Max: 8 * time.Second, Multiplier: 2},
			DeadLetters: true, DeadLetterExpired: m.rng.IntN(2) == 0,
		}
		for range 1 + m.rng.IntN(8) {
			m.levels = append(m.levels, int8(m.rng.IntN(Levels)))
		}
		m.configure()
		events := []func(){m.produce, m.fetch, m.fetch, m.fetch, m.acknowledge, m.acknowledge, m.passTime, m.store, m.rare}
		for step := range 200 {
			events[m.rng.IntN(len(events))]()
			if m.compare() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
		}
		m.drain()
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func (m *setModel) produce() {
	for range m.rng.IntN(12) {
		e := entry{level: m.levels[m.rng.IntN(len(m.levels))], hidden: m.rng.IntN(8) == 0}
		if m.rng.IntN(4) == 0 {
			e.kind = []Kind{Deliverable, Filtered, PastTTL, Excluded}[m.rng.IntN(4)]
		}
		for range 1 + m.rng.IntN(3) {
			m.log = append(m.log, e)
		}
	}
}

// read describes some records from offset on.
func (m *setModel) read(offset int64) Range {
	in := Range{First: offset, Last: min(offset+m.rng.Int64N(20), int64(len(m.log))-1)}
	for o := offset; o <= in.Last; o++ {
		e, n := m.log[o], len(in.Records)
		switch {
		case e.hidden:
		case n > 0 && in.Records[n-1] == Records{in.Records[n-1].First, o - 1, e.level, e.kind}:
			in.Records[n-1].Last = o
		default:
			in.Records = append(in.Records, Records{o, o, e.level, e.kind})
		}
	}
	return in
}

func (m *setModel) fetch() {
	req := &Request{Owner: Owner(1 + m.rng.IntN(2)), MaxRecords: 1 + m.rng.Int64N(20), Exact: true}
	m.s.Single()
	r := m.s.Begin(int64(len(m.log)))
	for reads := 0; !req.Done(); reads++ {
		offset, ok := r.Next()
		if !ok {
			break
		}
		r.Offer(req, m.read(offset), m.now)
		if reads > Levels*len(m.log) {
			m.t.Fatalf("no progress at offset %d", offset)
		}
	}
	r.End()
	lowest, next := int8(Levels), int64(0)
	for _, d := range r.Deliveries {
		for o := d.First; o <= d.Last; o++ {
			e := &m.log[o]
			if !e.wanted() || d.Count != e.deliveries+1 || o < next || m.priority && !r.Mixed && e.level > lowest {
				m.t.Errorf("offset %d, which is %+v, was delivered in %v", o, *e, r.Deliveries)
			}
			e.record = record{Acquired, d.Count, req.Owner, m.now.Add(m.limits.LockDuration)}
			lowest, next = min(lowest, e.level), o+1
		}
	}
	for o := range m.log {
		e := &m.log[o]
		if e.wanted() && (m.priority && e.level > lowest || req.Records == 0 && !m.s.Full()) {
			m.t.Errorf("offset %d, which is %+v, was left out of %v", o, *e, r.Deliveries)
		}
		// When the records that are not for the group are given up is the Set's choice.
		if state, _, _ := m.s.Lookup(int64(o), int(e.level)); e.state == Available && !e.wanted() && !e.hidden {
			e.state = state
			if state == Archived && e.kind == PastTTL && m.limits.DeadLetterExpired {
				m.t.Errorf("offset %d has expired without a dead letter", o)
			}
			if state == Archived && e.kind == Excluded && m.limits.DeadLetters {
				m.t.Errorf("offset %d was filtered without a dead letter", o)
			}
		}
	}
}

func (m *setModel) release(e *entry) {
	e.record = record{state: Available, deliveries: e.deliveries}
	if wait := m.limits.Backoff.after(e.deliveries); wait > 0 {
		e.state, e.until = BackingOff, m.now.Add(wait)
	}
}

func (m *setModel) acknowledge() {
	owner := Owner(1 + m.rng.IntN(2))
	var acks []Ack
	for i := range m.log {
		o, t := int64(i), []AckType{Accept, Accept, Accept, Accept, Release, Reject, Renew}[m.rng.IntN(7)]
		switch n := len(acks); {
		case m.log[o].owner != owner || t == Renew:
		case n > 0 && acks[n-1].Last == o-1 && acks[n-1].Type == t:
			acks[n-1].Last = o
		default:
			acks = append(acks, Ack{o, o, t})
		}
	}
	if len(acks) > 0 && m.s.Acknowledge(owner+1, acks, m.now) != ErrNotHeld {
		m.t.Errorf("another owner has acknowledged %v", acks)
	}
	if err := m.s.Acknowledge(owner, acks, m.now); err != nil {
		m.t.Errorf("acknowledge %v: %v", acks, err)
	}
	for _, a := range acks {
		for o := a.First; o <= a.Last; o++ {
			switch e := &m.log[o]; a.Type {
			case Release:
				m.release(e)
			case Reject:
				e.record = record{state: Archiving, deliveries: e.deliveries}
			default:
				e.record = record{state: Archived}
			}
		}
	}
}

func (m *setModel) passTime() {
	m.now = m.now.Add(time.Duration(m.rng.IntN(6)) * time.Second)
	if at, ok := m.s.NextExpiry(); ok && !at.After(m.now) {
		m.s.Expire(m.now)
	}
	for o := range m.log {
		switch e := &m.log[o]; {
		case e.until.IsZero() || e.until.After(m.now):
		case e.state == Acquired:
			m.release(e)
		default:
			e.record = record{state: Available, deliveries: e.deliveries}
		}
	}
}

// store writes the updates, and the dead letters of some records that are then stored as archiving.
func (m *setModel) store() {
	updates := m.s.TakeUpdates()
	for level := range m.stored {
		u, stored := updates[min(level, len(updates)-1)], &m.stored[level]
		stored.start = max(stored.start, u.Start)
		if stored.offsets == nil {
			stored.offsets = map[int64]Stored{}
		}
		for _, r := range u.Ranges {
			for o := r.First; o <= r.Last; o++ {
				stored.offsets[o] = Stored{o, o, r.State, r.Deliveries, r.Cause}
			}
		}
		maps.DeleteFunc(stored.offsets, func(o int64, _ Stored) bool { return o < stored.start })
		finishedRanges := 0
		for o, r := range stored.offsets {
			if r.State == Archived && stored.offsets[o-1].State != Archived {
				finishedRanges++
			}
		}
		if runs := len(m.s.window(level).runs); finishedRanges > runs {
			m.t.Errorf("level %d has %d finished ranges in the store, and %d runs", level, finishedRanges, runs)
		}
	}
	for o := range m.log {
		e := &m.log[o]
		e.durable = (record{state: e.state, deliveries: e.deliveries})
		if e.state == Acquired {
			e.durable = record{state: Available, deliveries: e.deliveries - 1}
		} else if e.state == BackingOff {
			e.durable.state = Available
		}
		if e.state == Archiving && m.rng.IntN(2) == 0 {
			m.s.ArchiveAs(outcome.Range{First: int64(o), Last: int64(o), Outcome: outcome.Rejected, DeadLetter: true})
			e.record = record{state: Archived}
		}
	}
}

func (m *setModel) failOver() {
	var updates []Update
	for level, stored := range m.stored {
		u := Update{Start: stored.start}
		for _, o := range slices.Sorted(maps.Keys(stored.offsets)) {
			u.Ranges = append(u.Ranges, stored.offsets[o])
		}
		updates = append(updates, u)
		for o := range m.log {
			e := &m.log[o]
			if int(e.level) != level {
				continue
			}
			// Having passed over a filtered record may be forgotten.
			e.record = e.durable
			if e.kind == Filtered && int64(o) >= u.Start && stored.offsets[int64(o)] == (Stored{}) && e.state == Archived {
				e.record, e.durable = record{}, record{}
			}
		}
	}
	m.s = RestoreSet(updates)
	m.configure()
}

func (m *setModel) configure() {
	if !m.s.Configure(m.limits, m.priority) {
		m.failOver()
	}
}

func (m *setModel) rare() {
	switch m.rng.IntN(8) {
	case 0:
		m.failOver()
	case 1:
		m.priority = !m.priority
		m.configure()
	case 2, 3: // the filter changes, or the TTL passes
		for o := range m.log {
			if e := &m.log[o]; e.kind == Deliverable && e.deliveries > 0 && e.state != Archived && m.rng.IntN(4) == 0 {
				e.kind = []Kind{Filtered, PastTTL, Excluded}[m.rng.IntN(3)]
			}
		}
	}
}

// compare reports whether the test has failed.
func (m *setModel) compare() bool {
	for o := range m.log {
		e := &m.log[o]
		state, deliveries, until := m.s.Lookup(int64(o), int(e.level))
		if e.hidden || e.state == Archived && state == Archived {
			continue
		}
		if state != e.state || deliveries != e.deliveries || !until.Equal(e.until) || int64(o) < m.s.Start() {
			m.t.Errorf("offset %d is %v, %d, %v with start offset %d, want %+v", o, state, deliveries, until, m.s.Start(), *e)
		}
	}
	return m.t.Failed()
}

// drain consumes everything. The stored start offsets must then be at the end, and the levels can be joined.
func (m *setModel) drain() {
	end := int64(len(m.log))
	for rounds := 0; m.s.Start() < end || m.s.Changed(); rounds++ {
		m.fetch()
		m.acknowledge()
		m.passTime()
		m.store()
		if m.compare() || rounds > 5000 {
			m.t.Errorf("the start offset is %d of %d", m.s.Start(), end)
			return
		}
	}
	if slices.ContainsFunc(m.stored[:], func(s storedLevel) bool { return s.start != end }) {
		m.t.Errorf("stored %+v, with the end at %d", m.stored, end)
	}
	m.s.Configure(m.limits, false)
	if m.s.Single() == nil {
		m.t.Error("the levels stay separate without priority")
	}
}
