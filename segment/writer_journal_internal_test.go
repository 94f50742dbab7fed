package segment

import (
	"testing"
	"time"

	"millrace/segment/backpressure"
)

// startPacing makes the longest delay follow every commit group, as if recycling a journal file were very slow.
func startPacing(d *Dir) {
	d.backpressure.RecycleStarted(time.Now().Add(-1000 * time.Hour))
	d.backpressure.RecycleEnded(time.Now())
	d.backpressure.RecycleStarted(time.Now())
}

// Only the pacing timer wakes the writer here.
func TestAPacedGroupIsWritten(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitJournal})
	l := openLog(t, d, "t", unlimited)
	startPacing(d)
	began := time.Now()
	const more = 3
	for d.stats.journalWrites.Load() <= more {
		if _, err := l.Append(oneRecord(t, 10_000), 0); err != nil {
			t.Fatal(err)
		}
		awaitDurable(t, l)
	}
	if took := time.Since(began); took < more*(backpressure.MaxPace-backpressure.MinPace) {
		t.Errorf("%d groups after the first took %v: they were not paced", more, took)
	}
}
