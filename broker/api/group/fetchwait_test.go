package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsets is what an answer says, group by group, for one partition of each.
func offsets(t *testing.T, r *kmsg.OffsetFetchResponse) []int64 {
	t.Helper()
	var all []int64
	for _, g := range r.Groups {
		wantCode(t, "OffsetFetch of "+g.Group, g.ErrorCode, 0)
		all = append(all, g.Topics[0].Partitions[0].Offset)
	}
	return all
}

// A client sends a commit and asks at once what is committed.
func TestOffsetFetchBehindACommitSeesIt(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 1))
	b.disk.hold = true
	b.commitAsync(commitRequest("g", "", -1, "t1", 0, 2))
	f := b.fetchAsync(fetchRequest("t1", 0, "g"))
	old := kmsg.NewPtrOffsetFetchRequest() // the form with a single group
	old.Version, old.Group = 7, "g"
	f7 := b.fetchAsync(old)
	if f.done() || f7.done() {
		t.Fatal("answered before the commit")
	}
	b.disk.hold = false
	b.settle()
	if got := offsets(t, f.get()); got[0] != 2 {
		t.Fatalf("offset %d", got[0])
	}
	if got := f7.get().Topics[0].Partitions[0].Offset; got != 2 {
		t.Fatalf("version 7: offset %d", got)
	}
}

func TestOffsetFetchWaitsForEachOfItsGroups(t *testing.T) {
	b := newBench(t)
	b.disk.hold = true
	for i, name := range []string{"a", "b", "f"} { // in three partitions of the offsets topic
		b.commitAsync(commitRequest(name, "", -1, "t1", 0, int64(i+1)))
	}
	f := b.fetchAsync(fetchRequest("t1", 0, "a", "b", "c", "f"))
	if quiet := b.fetchAsync(fetchRequest("t1", 0, "c")); !quiet.done() {
		t.Fatal("a group without commits waits")
	}
	b.disk.hold = false
	b.settle()
	got := offsets(t, f.get())
	if got[0] != 1 || got[1] != 2 || got[2] != -1 || got[3] != 3 {
		t.Fatalf("offsets %d", got)
	}
}

// The first commit is in flight when the second comes, so they are two appends.
func TestOffsetFetchDoesNotWaitForLaterCommits(t *testing.T) {
	b := newBench(t)
	b.disk.hold = true
	b.commitAsync(commitRequest("g", "", -1, "t1", 0, 1))
	f := b.fetchAsync(fetchRequest("t1", 0, "g"))
	later := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 2))
	b.disk.hold = false
	b.disk.complete()
	if later.done() {
		t.Fatal("the test does not test: both commits are written")
	}
	if got := offsets(t, f.get()); got[0] != 1 {
		t.Fatalf("offset %d", got[0])
	}
}

// A disk that hangs holds up an OffsetFetch no longer than the commit before it.
func TestOffsetFetchIsAnsweredWhenTheCommitTakesTooLong(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 1))
	b.disk.hold = true
	b.commitAsync(commitRequest("g", "", -1, "t1", 0, 2))
	f := b.fetchAsync(fetchRequest("t1", 0, "g"))
	b.advance(5 * time.Second)
	if got := offsets(t, f.get()); got[0] != 1 {
		t.Fatalf("offset %d", got[0])
	}
	if got := b.committed("g", "t1", 0); got != 1 { // nor does it hold up the next
		t.Fatalf("offset %d", got)
	}
}

func TestResignationAnswersAnOffsetFetchThatWaits(t *testing.T) {
	b := newBench(t)
	b.disk.hold = true
	b.commitAsync(commitRequest("g", "", -1, "t1", 0, 1))
	f := b.fetchAsync(fetchRequest("t1", 0, "g"))
	b.elect(false)
	wantCode(t, "OffsetFetch", f.get().Groups[0].ErrorCode, 16)
}
