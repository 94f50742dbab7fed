package journal_test

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAJournalGrowsWithItsLoadAndNotWithItsAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 8 << 20
		x := newTester(t, t.TempDir(), limit)
		defer x.j.Close(false)
		largest, checkpoint := int64(0), time.Now()
		note := func(size int64) bool { largest = max(largest, size); return true }
		write := func(turns int, every time.Duration) {
			for range turns {
				if err := x.j.Prepare(note, noRest); err != nil {
					t.Fatal(err)
				}
				x.add("topic-0", 30_000)
				x.write(t)
				time.Sleep(every)
				if time.Since(checkpoint) >= 5*time.Second {
					checkpoint = time.Now()
					if err := x.j.Recycle(x.j.Cut(false)); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		if write(200, time.Second); largest != 1<<20 {
			t.Errorf("30 KB/s: a file of %d bytes", largest)
		}
		if write(200, time.Millisecond); largest != limit {
			t.Errorf("30 MB/s after that: files of %d bytes at most, want %d", largest, limit)
		}
	})
}
