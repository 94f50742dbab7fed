package journal_test

import (
	"os"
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
		write := func(groups int, every time.Duration) {
			for range groups {
				if err := x.j.Prepare(note); err != nil {
					t.Fatal(err)
				}
				x.add("topic-0", 30_000)
				x.write(t)
				time.Sleep(every)
				if time.Since(checkpoint) >= 5*time.Second {
					checkpoint = time.Now()
					if err := x.j.Recycle(x.j.Rotate(false)); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		write(2, time.Second)
		x.j.Rotate(true) // as a truncation does
		write(200, time.Second)
		if largest != 1<<20 {
			t.Errorf("30 KB/s: a file of %d bytes", largest)
		}
		write(200, time.Millisecond)
		if largest != limit {
			t.Errorf("30 MB/s after that: files of %d bytes at most, want %d", largest, limit)
		}
	})
}

// If the small file were kept, it would fill up at once and make the journal grow again.
func TestAFileRecycledWhileALargerOneIsCreatedIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTester(t, t.TempDir(), 8<<20)
		defer x.j.Close(false)
		for range 2 {
			if err := x.j.Prepare(anySize); err != nil {
				t.Fatal(err)
			}
			x.add("topic-0", 600_000)
			x.write(t)
			time.Sleep(time.Minute)
		}
		x.j.OnCreated = func(string, int64) error { return x.j.Recycle(x.j.Rotate(false)) }
		if err := x.j.Prepare(anySize); err != nil {
			t.Fatal(err)
		}
		if files, err := os.ReadDir(x.dir); len(files) != 2 || x.j.Room() != 8<<20 {
			t.Errorf("room for %d bytes in %v (%v), want the current file and the large one", x.j.Room(), files, err)
		}
	})
}
