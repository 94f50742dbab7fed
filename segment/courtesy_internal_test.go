package segment

import (
	"testing"
	"time"
)

// Readers of old data give way while there are commits. When all is done none is left, whatever else the disk was asked for
// in between.
func TestNoCommitIsUnderWayWhenAllIsDurable(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitDirect})
	direct, lazy := unlimited, unlimited
	lazy.Durability, lazy.FlushMessages = Async, 1
	logs := []*Log{}
	for _, n := range []string{"1", "2", "3", "4", "5", "6", "7", "8"} {
		logs = append(logs, openLog(t, d, "lazy"+n, lazy), openLog(t, d, "direct"+n, direct))
	}
	b := oneRecord(t, 3000)
	for range 50 { // flushes of the ones come after commits of the others
		for _, l := range logs {
			if _, err := l.Append(b, 0); err != nil {
				t.Fatal(err)
			}
		}
		for _, l := range logs {
			for l.DurableOffset() < l.LogEndOffset() {
				time.Sleep(50 * time.Microsecond)
			}
		}
	}
	for end := time.Now().Add(10 * time.Second); d.files.disk.Wanted(0); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("a commit is counted that has ended")
		}
	}
}
