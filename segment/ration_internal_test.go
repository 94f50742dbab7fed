package segment

import (
	"testing"
	"time"
)

// Producers that take all they get, and a journal that has a file free each second: none of their turns waits for one.
func TestRationedRoomLastsUntilThereIsMore(t *testing.T) {
	const file, freeing = 256 << 20, time.Second
	var r ration
	r.freeing.Store(int64(freeing))
	now, left, written := time.Now(), int64(4*file), 0
	for range 20 {
		for freed := now.Add(freeing); now.Before(freed); now = r.until {
			if left -= maxGroupBytes; left < 0 {
				t.Fatalf("no room after %d bytes", written)
			}
			written += maxGroupBytes
			r.take(maxGroupBytes, left, now)
		}
		left += file
	}
	if written < 20*file {
		t.Errorf("%d bytes were written while %d became free", written, 20*file)
	}
}

// Nothing but the ration's timer wakes the writer here.
func TestATurnThatWasHeldIsWritten(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitJournal})
	l := openLog(t, d, "t", unlimited)
	d.ration.freeing.Store(int64(1000 * time.Hour)) // any turn has the longest wait behind it
	began := time.Now()
	const more = 3
	for d.stats.journalWrites.Load() <= more {
		if _, err := l.Append(oneRecord(t, 10_000), 0); err != nil {
			t.Fatal(err)
		}
		awaitDurable(t, l)
	}
	if took := time.Since(began); took < more*(longestRationWait-leastRationWait) {
		t.Errorf("%d turns behind the first took %v: they were not held", more, took)
	}
}
