package window

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// record is the state of one offset in the model.
type record struct {
	state      State
	deliveries int16
	owner      Owner
	until      time.Time
}

// model keeps the state of every offset, and of the store, and follows a window through random events.
type model struct {
	t   *testing.T
	rng *rand.Rand
	w   *Window
	now time.Time

	records     []record
	stored      []record
	storedStart int64
}

const modelOffsets, modelBatch = 240, 8

func TestWindowAgreesWithAModelOfEachRecord(t *testing.T) {
	for seed := range uint64(300) {
		m := &model{
			t: t, rng: rand.New(rand.NewPCG(seed, 0)), w: New(0), now: time.Unix(1, 0),
			records: make([]record, modelOffsets), stored: make([]record, modelOffsets),
		}
		m.w.Limits = Limits{
			MaxUnfinished: 5 + m.rng.Int64N(40), DeliveryLimit: int16(2 + m.rng.IntN(6)), LockDuration: 20 * time.Second,
			DeadLetters: m.rng.IntN(2) == 0, Renewable: true,
			Backoff: Backoff{Initial: time.Duration(m.rng.IntN(3)) * time.Second, Max: 10 * time.Second, Multiplier: 2},
		}
		events := []func(){m.fetch, m.fetch, m.acknowledge, m.acknowledge, m.acknowledge, m.passTime, m.skip, m.archive, m.store, m.rare}
		for step := range 400 {
			events[m.rng.IntN(len(events))]()
			m.compare()
			if t.Failed() {
				t.Fatalf("seed %d, step %d: %+v", seed, step, m.w)
			}
		}
	}
}

func (m *model) owner() Owner { return Owner(1 + m.rng.IntN(3)) }

func (m *model) fetch() {
	req := &Request{Owner: m.owner(), MaxRecords: 1 + m.rng.Int64N(20), Exact: m.rng.IntN(2) == 0, RangeRecords: 10}
	offset, ok := m.w.Next(0)
	first := int64(slices.IndexFunc(m.records, func(r record) bool { return r.state == Available }))
	if ok && offset < modelOffsets && offset != first || !ok && m.w.unfinished() < m.w.Limits.MaxUnfinished {
		m.t.Errorf("Next returned %d, %v, but the first available record is %d", offset, ok, first)
	}
	before := m.w.unfinished()
	var got []Delivery
	for base := offset / modelBatch * modelBatch; base < modelOffsets; base += modelBatch {
		got = m.w.Acquire(got, req, base, base+modelBatch-1, m.now)
	}
	var n int64
	for _, d := range got {
		for o := d.First; o <= d.Last; o, n = o+1, n+1 {
			if r := m.records[o]; r.state != Available || r.deliveries+1 != d.Count || d.Count > m.w.Limits.DeliveryLimit {
				m.t.Errorf("offset %d in state %+v was delivered with count %d", o, r, d.Count)
			}
			m.records[o] = record{Acquired, d.Count, req.Owner, m.now.Add(m.w.Limits.LockDuration)}
		}
		if limit := m.w.Limits.DeliveryLimit; d.Count == limit && limit > 2 && req.Records != 1 {
			m.t.Errorf("the last delivery of offset %d is one of %d records", d.First, req.Records)
		}
	}
	slack := int64(modelBatch - 1)
	if req.Exact {
		slack = 0
	}
	switch {
	case n != req.Records || n > req.MaxRecords+slack:
		m.t.Errorf("%+v got %d records", req, n)
	case m.w.unfinished() > max(before, m.w.Limits.MaxUnfinished+slack):
		m.t.Errorf("%d records are unfinished", m.w.unfinished())
	case ok && offset < modelOffsets && n == 0 && !req.Withheld:
		m.t.Errorf("%+v got nothing although offset %d is available", req, offset)
	}
}

func (m *model) start() int64 {
	if i := slices.IndexFunc(m.records, func(r record) bool { return r.state != Archived }); i >= 0 {
		return int64(i)
	}
	return modelOffsets
}

// someOffsets returns a short range in or next to the window.
func (m *model) someOffsets() (first, last int64) {
	first = max(m.start()-2+m.rng.Int64N(m.w.end-m.start()+3), 0)
	if len(m.w.runs) > 0 && m.rng.IntN(2) == 0 {
		first = m.w.runs[m.rng.IntN(len(m.w.runs))].first
	}
	first = min(first, modelOffsets-1)
	return first, min(first+m.rng.Int64N(6), modelOffsets-1)
}

func (m *model) acknowledge() {
	first, last := m.someOffsets()
	owner, middle := m.records[first].owner, first+(last-first)/2
	if owner == 0 || m.rng.IntN(10) == 0 {
		owner = m.owner()
	}
	acks := []Ack{{first, middle, AckType(m.rng.IntN(5))}}
	if middle < last {
		acks = append(acks, Ack{middle + 1, last, Release})
	}
	from := min(max(first, m.start()), last+1)
	held := !slices.ContainsFunc(m.records[from:last+1], func(r record) bool { return r.owner != owner })
	if err := (&Set{windows: []*Window{m.w}}).Acknowledge(owner, acks, m.now); (err == nil) != held {
		m.t.Errorf("acknowledgement %v by %d: %v", acks, owner, err)
	}
	for _, a := range acks {
		for o := max(a.First, from); o <= a.Last && held; o++ {
			m.apply(&m.records[o], a.Type)
		}
	}
}

func (m *model) apply(r *record, t AckType) {
	switch {
	case t == Renew:
		r.until = m.now.Add(m.w.Limits.LockDuration)
	case t == Release && r.deliveries < m.w.Limits.DeliveryLimit:
		*r = record{state: Available, deliveries: r.deliveries}
		if b := m.w.Limits.Backoff; b.Initial > 0 {
			r.state, r.until = BackingOff, m.now.Add(min(b.Initial<<(r.deliveries-1), b.Max))
		}
	case (t == Release || t == Reject) && m.w.Limits.DeadLetters:
		*r = record{state: Archiving, deliveries: r.deliveries}
	default:
		*r = record{state: Archived}
	}
}

func (m *model) releaseIf(match func(record) bool) {
	for i, r := range m.records {
		if r.state == Acquired && match(r) {
			m.apply(&m.records[i], Release)
		}
	}
}

func (m *model) passTime() {
	m.now = m.now.Add(time.Duration(m.rng.IntN(10)) * time.Second)
	m.w.Expire(m.now)
	m.releaseIf(func(r record) bool { return !r.until.After(m.now) })
	for i, r := range m.records {
		if r.state == BackingOff && !r.until.After(m.now) {
			m.records[i] = record{state: Available, deliveries: r.deliveries}
		}
	}
	if at, ok := m.w.NextExpiry(); ok != (m.w.Count(Acquired)+m.w.Count(BackingOff) > 0) || ok && !at.After(m.now) {
		m.t.Errorf("the next expiry is %v, %v at %v", at, ok, m.now)
	}
}

func (m *model) finish(first, last int64, s State) {
	for o := first; o <= last; o++ {
		if m.records[o].state == s {
			m.records[o] = record{state: Archived}
		}
	}
}

func (m *model) skip() {
	first, last := m.someOffsets()
	m.w.Skip(first, last)
	m.finish(first, last, Available)
	m.finish(first, last, BackingOff)
}

func (m *model) archive() {
	first, last := m.someOffsets()
	m.w.Archive(first, last)
	m.finish(first, last, Archiving)
}

// store writes an update, after which the store must know everything but the locks.
func (m *model) store() {
	u := m.w.TakeUpdate()
	m.storedStart = u.Start
	for _, s := range u.Ranges {
		for o := s.First; o <= s.Last; o++ {
			m.stored[o] = (record{state: s.State})
			if s.State != Archived {
				m.stored[o].deliveries = s.Deliveries
			}
		}
	}
	for o := u.Start; o < modelOffsets; o++ {
		want := m.records[o]
		switch want.state {
		case Acquired:
			want = record{state: Available, deliveries: want.deliveries - 1}
		case BackingOff:
			want = record{state: Available, deliveries: want.deliveries}
		}
		if m.stored[o] != want {
			m.t.Errorf("offset %d is stored as %+v, want %+v", o, m.stored[o], want)
		}
	}
}

// rare closes a session, or replaces the window by one that is restored from the store.
func (m *model) rare() {
	switch m.rng.IntN(4) {
	case 0:
		owner := m.owner()
		m.w.ReleaseAll(owner, m.now)
		m.releaseIf(func(r record) bool { return r.owner == owner })
	case 1:
		var ranges []Stored
		for i, r := range m.stored {
			o := int64(i)
			m.records[o] = r
			if o < m.storedStart {
				m.records[o] = record{state: Archived}
			} else if r != (record{}) {
				ranges = append(ranges, Stored{First: o, Last: o, State: r.state, Deliveries: r.deliveries})
			}
		}
		limits := m.w.Limits
		m.w = Restore(m.storedStart, ranges)
		m.w.Limits = limits
	}
}

func (m *model) compare() {
	got := make([]record, modelOffsets)
	for o := range m.w.end {
		got[o].state = Archived
	}
	var counts [states]int64
	for _, r := range m.w.runs {
		counts[r.state] += r.len()
		if at, ok := m.w.NextExpiry(); !r.until.IsZero() && (!ok || at.After(r.until)) {
			m.t.Errorf("the next expiry is %v, %v, but %+v ends earlier", at, ok, r)
		}
		for o := r.first; o <= r.last; o++ {
			got[o] = record{r.state, r.deliveries, r.owner, r.until}
		}
	}
	for o := range got {
		if got[o] != m.records[o] {
			m.t.Errorf("offset %d is %+v, want %+v", o, got[o], m.records[o])
		}
	}
	if counts != m.w.counts || m.w.Start() != m.start() {
		m.t.Errorf("counts %v and start %d, want %v and %d", m.w.counts, m.w.Start(), counts, m.start())
	}
}
