package backpressure

import (
	"testing"
	"time"
)

// dir drives a Policy as the goroutines of a log dir do, on a simulated clock.
type dir struct {
	*Policy
	now time.Time
}

func newDir() *dir {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	return &dir{New(now), now}
}

// event is something that happens in a log dir.
type event func(*dir)

func wait(t time.Duration) event { return func(d *dir) { d.now = d.now.Add(t) } }

// groups is one second of equal commit groups, with plenty of room in the journal.
func groups(bytes int, takes, idle time.Duration) event {
	return func(d *dir) {
		for end := d.now.Add(time.Second); d.now.Before(end); d.now = d.now.Add(takes + idle) {
			d.GroupSubmitted(d.now, bytes, 1<<30)
			d.GroupCompleted(d.now.Add(takes), bytes)
		}
	}
}

// submit begins one commit group.
func submit(bytes int, room int64) event {
	return func(d *dir) { d.GroupSubmitted(d.now, bytes, room) }
}

func recycleStarts(d *dir) { d.RecycleStarted(d.now) }
func recycleEnds(d *dir)   { d.RecycleEnded(d.now) }

// recycling starts to recycle a journal file, after the previous one took a second.
func recycling(d *dir) {
	recycleStarts(d)
	wait(time.Second)(d)
	recycleEnds(d)
	recycleStarts(d)
}

func stalls(d *dir)   { d.LogStalled() }
func step(d *dir)     { d.CheckpointStep() }
func ioStarts(d *dir) { d.CheckpointIOStarted() }
func ioEnds(d *dir)   { d.CheckpointIOEnded() }
func fails(d *dir)    { d.CheckpointEnded(false) }
func succeeds(d *dir) { d.CheckpointEnded(true) }

// journalHas is a pass of the writer's loop.
func journalHas(room Room) event {
	return func(d *dir) {
		if d.StallActive() {
			d.Resume(room)
		}
	}
}

// tick is a housekeeping tick, and the writer's response for a log with a backlog while room is still expected.
func tick(d *dir) {
	if d.Tick() && d.Resume(RoomExpected) && d.ShouldStall(true, false) {
		d.LogStalled()
	}
}

// decision is everything that a Policy tells its callers.
type decision struct {
	deferred bool
	pace     time.Duration
	stalled  bool
	level    StallLevel
}

func TestPolicy(t *testing.T) {
	var (
		steady = groups(12<<10, 300*time.Microsecond, 0) // 40 MB/s
		slow   = groups(1<<20, 25*time.Millisecond, 0)   // also 40 MB/s
		burst  = groups(4<<20, 10*time.Millisecond, 0)
		sparse = groups(4<<20, 10*time.Millisecond, 40*time.Millisecond)
	)
	for _, c := range []struct {
		name   string
		events []event
		want   decision
	}{
		{"no load", nil, decision{}},

		{"small groups without a pause", []event{steady}, decision{}},
		{"occasional large groups", []event{sparse}, decision{}},
		{"a burst", []event{burst}, decision{deferred: true}},
		{"a burst amid steady load", []event{steady, steady, burst}, decision{deferred: true}},
		{"shortly after a burst", []event{burst, wait(DeferFor - time.Second)}, decision{deferred: true}},
		{"long after a burst", []event{burst, wait(DeferFor)}, decision{}},
		{"a slow disk", []event{slow}, decision{deferred: true}},
		{"a disk with other work for a while", []event{steady, steady, steady, slow, slow, slow}, decision{}},
		{"a disk that stays behind", []event{steady, steady, steady, slow, slow, slow, slow, slow, slow, slow},
			decision{deferred: true}},

		{"little room, but no recycling", []event{submit(4<<20, 4<<20)}, decision{}},
		{"the first recycling has no estimate", []event{recycleStarts, submit(4<<20, 4<<20)}, decision{}},
		{"a group that takes 1/64 of the room", []event{recycling, submit(4<<20, 252<<20)},
			decision{deferred: true, pace: time.Second / 64}},
		{"a group that takes half of the room", []event{recycling, submit(4<<20, 4<<20)},
			decision{deferred: true, pace: MaxPace}},
		{"a small group during recycling", []event{recycling, submit(4<<10, 252<<20)}, decision{}},
		{"the delay has passed", []event{recycling, submit(4<<20, 4<<20), wait(MaxPace)}, decision{}},
		{"recycling has ended", []event{recycling, submit(4<<20, 4<<20), recycleEnds}, decision{}},

		{"ticks without a stall", []event{tick, tick, tick}, decision{}},
		{"a new stall", []event{stalls, tick}, decision{stalled: true}},
		{"room is still expected", []event{stalls, journalHas(RoomExpected)}, decision{stalled: true}},
		{"room is no longer expected", []event{stalls, journalHas(NoRoom)}, decision{}},
		{"two stalls with room in between", []event{stalls, tick, journalHas(RoomAvailable), stalls, tick},
			decision{stalled: true}},
		{"a slow checkpoint", []event{stalls, tick, step, tick, step, tick},
			decision{stalled: true, level: StallBacklogged}},
		{"a checkpoint in one long flush", []event{stalls, ioStarts, tick, tick, tick},
			decision{stalled: true, level: StallBacklogged}},
		{"a stuck checkpoint", []event{stalls, tick, tick}, decision{level: StallNone}},
		{"a slow checkpoint that gets stuck", []event{stalls, tick, step, tick, tick}, decision{level: StallNone}},
		{"stuck after a flush", []event{stalls, ioStarts, tick, ioEnds, tick, tick}, decision{level: StallNone}},
		{"a busy retry of a failed checkpoint", []event{fails, stalls, tick, step, ioStarts, tick},
			decision{level: StallNone}},
		{"a slow checkpoint after a successful retry", []event{fails, succeeds, stalls, tick, step, tick},
			decision{stalled: true, level: StallBacklogged}},
		{"progress does not lower the level", []event{stalls, tick, tick, stalls, step, tick},
			decision{stalled: true, level: StallNone}},
		{"room resets the level", []event{stalls, tick, tick, journalHas(RoomAvailable), stalls, tick},
			decision{stalled: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDir()
			for _, e := range c.events {
				e(d)
			}
			got := decision{pace: d.Pace(d.now), stalled: d.Stalled(), level: d.stall.level}
			got.deferred = d.DeferWriteback(d.now)
			if got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestWhichLogsWaitAtEachStallLevel(t *testing.T) {
	for _, c := range []struct {
		level              StallLevel
		backlog, queueFull bool // whether this reason makes a log wait
	}{
		{StallAll, true, true},
		{StallBacklogged, true, false},
		{StallNone, false, false},
	} {
		d := newDir()
		d.stall.level = c.level
		backlog, queueFull, neither := d.ShouldStall(true, false), d.ShouldStall(false, true), d.ShouldStall(false, false)
		if backlog != c.backlog || queueFull != c.queueFull || neither {
			t.Errorf("level %d: waits with a backlog %v, with a full queue %v, with neither %v",
				c.level, backlog, queueFull, neither)
		}
	}
}

// Producers write as fast as pacing allows, and a journal file is recycled every second. The journal never fills up.
func TestPacingKeepsTheJournalFromFillingUp(t *testing.T) {
	const file, group = 256 << 20, 4 << 20
	d := newDir()
	recycling(d)
	room, written := int64(4*file), 0
	for range 20 {
		for freed := d.now.Add(time.Second); d.now.Before(freed); d.now = d.now.Add(d.Pace(d.now)) {
			if room -= group; room < 0 {
				t.Fatalf("no room after %d bytes", written)
			}
			written += group
			d.GroupSubmitted(d.now, group, room)
		}
		room += file
	}
	if written < 20*file {
		t.Errorf("%d bytes were written while %d became free", written, 20*file)
	}
}
