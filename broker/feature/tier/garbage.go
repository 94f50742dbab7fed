package tier

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/broker/feature/tier/archive"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
)

const (
	// graceTime is how long an object outlives its pointer, for the readers that still have that.
	graceTime = 3 * time.Second
	// A partition whose backups keep unlisted objects is swept again after a quarter of their retention, within these limits.
	minSweepInterval, maxSweepInterval = 2 * time.Second, time.Hour
	// A sweep reads a manifest of each backup. For each, the next sweep waits so long, but at most a quarter of the backups' retention.
	restPerManifest = 20 * time.Second
	// unreadablePause is the longest wait of a sweep that has met an unreadable backup or manifest.
	unreadablePause = time.Minute
	// busyPause is the wait after archive.ErrBusy.
	busyPause = 10 * time.Second
	// lateWriteTime is how long after a failed request its object may still appear.
	lateWriteTime = time.Minute
)

// garbage schedules the deletions of one term. Known names are deleted directly, because a sweep lists all objects of the partition.
type garbage struct {
	retired []retirement
	sweepAt time.Time // zero: there is no reason to sweep
	// lateAt is when to sweep once more for objects that have appeared late, or zero.
	lateAt time.Time
	// forBackups is set while sweepAt waits for backups to expire.
	forBackups bool
	restUntil  time.Time // see restPerManifest
	request    int64     // the last state.SweepRequest that a sweep has served
	unreadable error     // why the last sweep could not delete anything
}

type retirement struct {
	names []string
	due   time.Time
}

// note takes over what a Writer has left behind.
func (g *garbage) note(w *archive.Writer, now time.Time) {
	if len(w.Retired) > 0 {
		g.retired = append(g.retired, retirement{w.Retired, now.Add(graceTime)})
	}
	if w.MayHaveOrphans {
		g.sweepBy(now.Add(graceTime))
		g.lateAt = now.Add(lateWriteTime)
	}
	w.Retired, w.MayHaveOrphans = nil, false
}

func (g *garbage) sweepBy(at time.Time) {
	if g.sweepAt.IsZero() || at.Before(g.sweepAt) {
		g.sweepAt = at
	}
}

// sweepRequestOf returns state.SweepRequest, or 0 while a pending backup may keep objects from being swept.
func sweepRequestOf(im *meta.Image) int64 {
	if state.RoundsOf(im).Pending {
		return 0
	}
	return state.SweepRequest(im)
}

func (g *garbage) sweepIsDue(v view) bool {
	urgent := !v.hasBackups || v.sweepRequest > g.request
	return !g.sweepAt.IsZero() && (v.now.After(g.sweepAt) && (v.now.After(g.restUntil) || urgent) || g.forBackups && urgent)
}

func (g *garbage) isDue(v view) bool {
	return g.sweepIsDue(v) || len(g.retired) > 0 && v.now.After(g.retired[0].due)
}

// collect deletes the objects that are due.
func (t *term) collect(v view) error {
	s, g := t.service, &t.garbage
	im := s.opts.Image() // it shows the commits that have retired the objects, and so every backup that began before them
	quarterMs := tierconfig.StoreOf(im.Config).BackupRetentionMs / 4
	interval := max(time.Duration(min(quarterMs, maxSweepInterval.Milliseconds()))*time.Millisecond, minSweepInterval)
	for len(g.retired) > 0 && v.now.After(g.retired[0].due) {
		if state.HasBackups(im) {
			g.sweepBy(v.now.Add(interval))
			g.forBackups = true
		} else if err := t.writer.Delete(t.ctx, g.retired[0].names); err != nil {
			g.retired = nil // so that a long outage of the store takes no memory
			g.sweepBy(v.now)
			return err
		}
		g.retired = g.retired[1:]
	}
	if !g.sweepIsDue(v) {
		return nil
	}
	if im.TopicByID(t.replica.TopicID) == nil { // the pointer of a deleted topic may be gone
		return nil
	}
	roots, err := s.backups.RootsOf(t.ctx, im, t.replica.TopicID, t.replica.Index)
	remain := false
	if err == nil {
		remain, err = t.writer.Sweep(t.ctx, roots)
	}
	if errors.Is(err, archive.ErrBusy) {
		t.upkeep.notBefore = time.Now().Add(busyPause)
		return nil
	}
	// Any object may be needed once the unreadable one is put back. But a backup that has just expired is no reason to wait.
	if archive.IsUnreadable(err) && slices.Equal(state.Backups(im), state.Backups(s.opts.Image())) {
		err = fmt.Errorf("no object is deleted until this is put back, or its backup or its records are deleted: %w", err)
		remain, interval = true, min(interval, unreadablePause)
	} else if err != nil {
		return err
	}
	g.sweepAt, g.forBackups, g.unreadable = time.Time{}, remain && state.HasBackups(im), err
	g.request = max(g.request, sweepRequestOf(im))
	g.restUntil = time.Now().Add(time.Duration(min(int64(len(roots.Saved))*restPerManifest.Milliseconds(), quarterMs)) * time.Millisecond)
	if remain {
		g.sweepBy(time.Now().Add(interval))
	}
	if g.lateAt.After(v.now) {
		g.sweepBy(g.lateAt)
	}
	return err
}
