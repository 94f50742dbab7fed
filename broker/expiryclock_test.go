package broker

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestAStartDistrustsAClockThatJumpedForward(t *testing.T) {
	const day = int64(24 * 3_600_000)
	const wall = int64(1_700_000_000_000)
	for _, c := range []struct {
		name      string
		last, lag int64 // lag: how far behind the wall clock things expire
	}{
		{"a new node", 0, 0},
		{"a restart", wall - 5000, 0},
		{"a night later", wall - day/2, 0},
		{"years later", wall - 1000*day, 1000 * day},
		{"the clock was ahead before", wall + 1000*day, 0},
	} {
		up := int64(77)
		e := newExpiryClock(slog.New(slog.DiscardHandler), func() (int64, int64) { return wall + up, up })
		e.resume(clockState{lastMs: c.last})
		if got := wall + up - e.nowMs(); max(got-c.lag, c.lag-got) > up {
			t.Errorf("%s: %d ms behind, want %d", c.name, got, c.lag)
		}
		up += day + 1
		if got := wall + up - e.nowMs(); got != 0 {
			t.Errorf("%s: %d ms behind a day later", c.name, got)
		}
	}
}

// What is written while the clock is distrusted expires as ever, and what was there before does not.
func TestNewRecordsExpireDuringProbation(t *testing.T) {
	const day, minute = int64(24 * 3_600_000), int64(60_000)
	wall, up := int64(1_700_000_000_000), int64(77)
	c := newExpiryClock(slog.New(slog.DiscardHandler), func() (int64, int64) { return wall, up })
	c.resume(clockState{lastMs: wall - 3*day})
	old, fresh := wall-3*day-minute, wall+minute
	wall, up = wall+10*minute, up+10*minute
	if got := c.ageMs(old); got != 11*minute {
		t.Errorf("a record of before is %d ms old", got)
	}
	if got := c.ageMs(fresh); got != 9*minute {
		t.Errorf("a new record is %d ms old", got)
	}
	if got := c.ageMs(wall + day); got != -day {
		t.Errorf("one that lies a day in the future is %d ms old", got)
	}
}

// A node that is started anew each day must not keep everything for ever.
func TestProbationContinuesAfterARestart(t *testing.T) {
	const hour = int64(3_600_000)
	fresh, stale := t.TempDir(), t.TempDir()
	wall := time.Now().UnixMilli()
	for _, dir := range []string{fresh, stale} {
		path := filepath.Join(dir, clockFile)
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		last := time.UnixMilli(wall - 72*hour)
		if dir == stale { // its disk was away for longer
			last = last.Add(-1000 * time.Hour)
		}
		if err := os.Chtimes(path, last, last); err != nil {
			t.Fatal(err)
		}
	}
	for start, behind := range []int64{72 * hour, 72 * hour, 0, 0} {
		up := int64(5)
		c := newExpiryClock(slog.New(slog.DiscardHandler), func() (int64, int64) { return wall, up })
		c.resume(loadClockState([]string{stale, fresh}))
		c.persistIn([]string{fresh})
		if got := wall - c.nowMs(); max(got-behind, behind-got) > hour/60 {
			t.Errorf("start %d: %d ms behind, want %d", start, got, behind)
		}
		c.mu.Lock()
		wall, up = wall+16*hour, up+16*hour
		c.mu.Unlock()
		c.stop()
	}
}

// The day is not over because time has passed while the node was off, by a clock that may be wrong, or because a backup has read the file.
func TestOnlyObservedTimeCountsTowardsProbation(t *testing.T) {
	const hour = int64(3_600_000)
	dir := t.TempDir()
	wall, up := time.Now().UnixMilli(), int64(5)
	run := func() *expiryClock {
		c := newExpiryClock(slog.New(slog.DiscardHandler), func() (int64, int64) { return wall, up })
		c.resume(loadClockState([]string{dir}))
		c.persistIn([]string{dir})
		return c
	}
	written := wall - hour
	run().stop()
	for _, off := range []int64{72 * hour, 365 * 24 * hour} {
		path := filepath.Join(dir, clockFile)
		fi, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Now().Add(-time.Hour), fi.ModTime()); err != nil { // a backup
			t.Fatal(err)
		}
		wall += off
		c := run()
		if age := c.ageMs(written); age > 3*hour {
			t.Errorf("off for %d h: a record is %d h old at once", off/hour, age/hour)
		}
		c.mu.Lock()
		wall, up = wall+hour, up+hour
		c.mu.Unlock()
		c.stop()
	}
}

func TestNothingExpiresByAClockThatJumpedForwardForADay(t *testing.T) {
	const hour, years = int64(3_600_000), int64(10 * 365 * 24 * 3_600_000)
	wall, up := int64(1_700_000_000_000), int64(5)
	c := newExpiryClock(slog.New(slog.NewTextHandler(io.Discard, nil)), func() (int64, int64) { return wall, up })
	for _, step := range []struct {
		what              string
		passes, leap, lag int64 // lag: how far behind the wall clock things expire then
	}{
		{"it runs", 5 * hour, 0, 0},
		{"a time server puts it right a little", hour, 900, 0},
		{"it leaps ahead", 0, years, years},
		{"it runs on", 23 * hour, 0, years},
		{"it is put right", hour, -years, 0},
		{"it leaps ahead again, and a day begins again", 2 * hour, years, years},
		{"almost a day later", 24*hour - 1, 0, years},
		{"it was right", 1, 0, 0},
		{"it leaps ahead by a year", 0, years / 10, years / 10},
		{"and once more, almost a day later", 24*hour - 1, years, years + years/10},
		{"a day after the first leap", 1, 0, years + years/10},
		{"a day after the second one", 24 * hour, 0, 0},
		{"it leaps back", 0, -hour, 0},
		{"an hour is an hour then", 0, hour, hour},
	} {
		up += step.passes
		wall += step.passes + step.leap
		if got := wall - c.nowMs(); got != step.lag {
			t.Fatalf("%s: %d ms behind the wall clock, want %d", step.what, got, step.lag)
		}
	}
}
