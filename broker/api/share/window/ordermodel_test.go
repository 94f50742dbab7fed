package window

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"millrace/broker/api/share/outcome"
)

// job is a record of the log in orderModel.
type job struct {
	key      Key
	level    int8
	kind     Kind
	hidden   bool
	owner    Owner
	accepted bool // in the present set
}

// orderModel drives an ordered Set through random events. It judges each delivery by the store alone: whatever a new
// leader could deliver must not be overtaken.
type orderModel struct {
	t        *testing.T
	rng      *rand.Rand
	s        *Set
	limits   Limits
	priority bool
	bytes    int64
	now      time.Time
	log      []job
	logStart int64
	keys     int
	stored   [Levels]storedLevel
	inFlight []Update // taken, and not stored yet
}

func TestOrderedSetNeverOvertakesARecordThatCouldComeAgain(t *testing.T) {
	for seed := range uint64(120) {
		m := &orderModel{t: t, rng: rand.New(rand.NewPCG(seed, 2)), s: NewSet(0), now: time.Unix(1, 0), priority: seed%4 == 0}
		m.keys, m.bytes = 1+m.rng.IntN(12), m.rng.Int64N(2)<<30
		m.limits = Limits{
			MaxUnfinished: 2 + m.rng.Int64N(30), DeliveryLimit: int16(2 + m.rng.IntN(5)), LockDuration: 20 * time.Second,
			Backoff:     Backoff{Initial: time.Duration(m.rng.IntN(2)) * time.Second, Max: 8 * time.Second, Multiplier: 2},
			DeadLetters: m.rng.IntN(3) > 0, DeadLetterExpired: m.rng.IntN(2) == 0, Ordered: seed%3 > 0,
		}
		for level := range m.stored {
			m.stored[level].offsets = map[int64]Stored{}
		}
		m.configure()
		events := []func(){m.produce, m.fetch, m.fetch, m.fetch, m.acknowledge, m.acknowledge, m.passTime, m.store, m.store, m.archive, m.sweep, m.rare}
		for step := range 250 {
			events[m.rng.IntN(len(events))]()
			m.check()
			if t.Failed() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
		}
		m.drain()
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func (m *orderModel) produce() {
	for range m.rng.IntN(8) {
		j := job{key: Key(m.rng.IntN(m.keys + 1)), level: int8(m.rng.IntN(3)), hidden: m.rng.IntN(10) == 0}
		for range 1 + m.rng.IntN(2)*m.rng.IntN(5) {
			if m.rng.IntN(6) == 0 {
				j.kind = []Kind{Deliverable, Filtered, PastTTL, Excluded}[m.rng.IntN(4)]
			}
			m.log = append(m.log, j)
		}
	}
}

func (m *orderModel) read(offset int64) Range {
	if offset < m.logStart {
		m.t.Fatalf("offset %d is read after its deletion", offset)
	}
	in := Range{First: offset, Last: min(offset+m.rng.Int64N(20), int64(len(m.log))-1)}
	for o := offset; o <= in.Last; o++ {
		j, n := m.log[o], len(in.Records)
		if j.hidden {
			continue
		}
		in.Keys = append(in.Keys, j.key)
		if n > 0 && in.Records[n-1] == (Records{in.Records[n-1].First, o - 1, j.level, j.kind}) {
			in.Records[n-1].Last = o
		} else {
			in.Records = append(in.Records, Records{o, o, j.level, j.kind})
		}
	}
	return in
}

func (m *orderModel) state(offset int64) State {
	state, _, _ := m.s.Lookup(offset, int(m.log[offset].level))
	return state
}

func (m *orderModel) storedAsFinished(offset int64) bool {
	stored := &m.stored[m.log[offset].level]
	return offset < stored.start || stored.offsets[offset].State == Archived
}

// predecessor returns an earlier record with the same key that a new leader could deliver.
func (m *orderModel) predecessor(offset int64) (int64, bool) {
	key := m.log[offset].key
	for o := m.logStart; o < offset && key != NoKey; o++ {
		if j := &m.log[o]; j.key == key && !j.hidden && !m.storedAsFinished(o) {
			return o, true
		}
	}
	return 0, false
}

func (m *orderModel) fetch() {
	req := &Request{Owner: Owner(1 + m.rng.IntN(2)), MaxRecords: 1 + m.rng.Int64N(20), Exact: true}
	m.s.Single()
	m.s.SkipBelow(m.logStart)
	r := m.s.Begin(int64(len(m.log)))
	for reads := 0; !req.Done() && !req.Withheld; reads++ {
		offset, ok := r.Next()
		if !ok {
			break
		}
		for _, d := range r.Offer(req, m.read(offset), m.now) {
			for o := d.First; o <= d.Last; o++ {
				m.delivered(o, d.Count, req.Owner)
			}
		}
		if reads > 2*Levels*len(m.log) {
			m.t.Fatalf("no progress at offset %d", offset)
		}
	}
	r.End()
	if req.Records == 0 && !req.Withheld && m.limits.Ordered {
		m.checkNothingIsFree()
	}
}

func (m *orderModel) sweep() {
	m.s.SkipBelow(m.logStart)
	r := m.s.Begin(int64(len(m.log)))
	for offset, ok := r.NextToSweep(0); ok; {
		in := m.read(offset)
		r.Sweep(in, m.now)
		offset, ok = r.NextToSweep(in.Last + 1)
	}
	r.End()
}

func (m *orderModel) delivered(offset int64, count int16, owner Owner) {
	j := &m.log[offset]
	if j.hidden || j.accepted || j.kind == PastTTL || j.kind != Deliverable && count == 1 || m.storedAsFinished(offset) {
		m.t.Errorf("offset %d, which is %+v, was delivered", offset, *j)
	}
	if earlier, found := m.predecessor(offset); found && m.limits.Ordered {
		m.t.Errorf("offset %d was delivered before the finish of offset %d was stored", offset, earlier)
	}
	j.owner = owner
}

// checkNothingIsFree checks that a fetch got nothing for a reason: a limit, a write that is due, or an earlier record.
func (m *orderModel) checkNothingIsFree() {
	if m.s.Full() || m.s.freeEntries() <= 0 || m.s.Changed() || m.inFlight != nil {
		return
	}
	for o := m.logStart; o < int64(len(m.log)); o++ {
		_, waits := m.predecessor(o)
		// The key of a record that was hidden or deleted later is still taken.
		waits = waits || m.state(o) == Blocked && (m.s.Blocker(o) < m.logStart || m.log[m.s.Blocker(o)].hidden)
		if state := m.state(o); !waits && !m.log[o].hidden && (state == Available || state == Blocked) {
			m.t.Errorf("offset %d, which is %+v in state %d, was left out", o, m.log[o], state)
		}
	}
}

func (m *orderModel) acknowledge() {
	owner := Owner(1 + m.rng.IntN(2))
	var acks []Ack
	for o := range int64(len(m.log)) {
		if m.log[o].owner == owner && m.state(o) == Acquired && m.rng.IntN(5) > 0 {
			t := []AckType{Accept, Accept, Accept, Accept, Release, Release, Reject}[m.rng.IntN(7)]
			acks, m.log[o].accepted = append(acks, Ack{o, o, t}), t == Accept
		}
	}
	if err := m.s.Acknowledge(owner, acks, m.now); err != nil {
		m.t.Errorf("acknowledge %v: %v", acks, err)
	}
}

func (m *orderModel) passTime() {
	m.now = m.now.Add(time.Duration(m.rng.IntN(8)) * time.Second)
	m.s.Expire(m.now)
}

// store begins a write, or completes the one in flight.
func (m *orderModel) store() {
	if m.inFlight == nil {
		if m.s.Changed() {
			m.inFlight = m.s.TakeUpdates()
		}
		return
	}
	for level := range m.stored {
		u, stored := m.inFlight[min(level, len(m.inFlight)-1)], &m.stored[level]
		stored.start = max(stored.start, u.Start)
		for _, r := range u.Ranges {
			for o := r.First; o <= r.Last; o++ {
				stored.offsets[o] = Stored{o, o, r.State, r.Deliveries, r.Cause}
			}
		}
		maps.DeleteFunc(stored.offsets, func(o int64, _ Stored) bool { return o < stored.start })
	}
	m.inFlight = nil
	m.s.Written()
}

func (m *orderModel) archive() {
	for _, stored := range m.stored[:3] {
		for _, o := range slices.Sorted(maps.Keys(stored.offsets)) {
			if stored.offsets[o].State == Archiving && m.rng.IntN(2) == 0 {
				m.s.ArchiveAs(outcome.Range{First: o, Last: o, Outcome: outcome.Rejected, DeadLetter: true})
			}
		}
	}
}

// failOver restores the set. A write in flight is stored or lost.
func (m *orderModel) failOver() {
	if m.inFlight != nil && m.rng.IntN(2) == 0 {
		m.store()
	}
	updates := make([]Update, Levels)
	for level, stored := range m.stored {
		updates[level].Start = stored.start
		for _, o := range slices.Sorted(maps.Keys(stored.offsets)) {
			updates[level].Ranges = append(updates[level].Ranges, stored.offsets[o])
		}
	}
	alike := !slices.ContainsFunc(updates, func(u Update) bool { return u.Start != updates[0].Start || !slices.Equal(u.Ranges, updates[0].Ranges) })
	if alike && (!m.priority || m.limits.Ordered) {
		updates = updates[:1]
	}
	for o := range m.log {
		m.log[o].accepted = false
	}
	m.s, m.inFlight = RestoreSet(updates), nil
	m.configure()
}

func (m *orderModel) configure() {
	if !m.s.Configure(m.limits, m.priority) {
		m.failOver()
	}
	m.s.LimitBytes(m.bytes)
}

func (m *orderModel) rare() {
	switch m.rng.IntN(8) {
	case 0, 1:
		m.failOver()
	case 2:
		m.toggle()
	case 3:
		m.logStart = min(max(m.logStart, m.s.Start())+m.rng.Int64N(8), int64(len(m.log)))
		if m.rng.IntN(2) == 0 {
			m.s.Purge(m.logStart)
		}
	case 4:
		m.s.ReleaseAll(1, m.now)
	default: // the filter changes, TTLs pass, or compaction removes records
		for o := range m.log {
			switch j := &m.log[o]; {
			case j.kind == PastTTL || m.rng.IntN(12) > 0:
			case m.rng.IntN(4) == 0:
				j.hidden = true
			case m.limits.Ordered:
				j.kind = []Kind{Deliverable, Filtered, PastTTL, Excluded}[m.rng.IntN(4)]
			}
		}
	}
}

// toggle turns order on or off. An unordered set does not store what it passes over, so those records stay unwanted.
func (m *orderModel) toggle() {
	if m.limits.Ordered = !m.limits.Ordered; m.limits.Ordered {
		for o := range m.log {
			if j := &m.log[o]; (j.kind == Filtered || j.kind == Excluded) && m.state(int64(o)) == Archived {
				j.hidden = true
			}
		}
	}
	m.configure()
}

// check verifies the bounds and the counts of the set.
func (m *orderModel) check() {
	for _, w := range m.s.windows {
		var counts [states]int64
		for _, r := range w.runs {
			counts[r.state] += r.len()
			if r.state == Available && r.first < w.availableFrom {
				m.t.Errorf("%+v is before the offset %d", r, w.availableFrom)
			}
		}
		if counts != w.counts || !m.limits.Ordered && counts[Blocked] > 0 {
			m.t.Errorf("the counts are %v, and the runs have %v", w.counts, counts)
		}
	}
	if o := m.s.order; o != nil && o.live > max(o.limit, minOrdered) {
		m.t.Errorf("%d entries exceed the limit of %d", o.live, o.limit)
	}
}

// drain consumes everything, after which the set must hold no key.
func (m *orderModel) drain() {
	end := int64(len(m.log))
	for rounds := 0; m.s.Start() < end || m.s.Changed() || m.inFlight != nil; rounds++ {
		for _, event := range []func(){m.fetch, m.acknowledge, m.passTime, m.store, m.archive} {
			event()
		}
		if m.t.Failed() || rounds > 10_000 {
			m.t.Errorf("the start offset is %d of %d", m.s.Start(), end)
			return
		}
	}
	if o := m.s.order; o != nil && (len(o.entries) > 0 || len(o.tails) > 0) {
		m.t.Errorf("%d entries and %d keys are left", len(o.entries), len(o.tails))
	}
	if _, ok := m.s.Next(math.MaxInt64); !ok {
		m.t.Error("an empty set does not read on")
	}
}
