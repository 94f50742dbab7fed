package isr

import "testing"

// leaderCycle is all that a leader does for one batch: the append, its flush, two frames and two reports.
func leaderCycle(f *fixture) {
	end := f.log.end + 1
	f.time += 1000
	if _, _, err := f.CheckAppend(AcksAll); err != nil {
		f.t.Fatal(err)
	}
	f.grow(end-1, end)
	f.Frame(2, subscription(1), end-1, end)
	f.Frame(3, subscription(1), end-1, end)
	f.grow(end, end)
	f.progress(2, end)
	f.progress(3, end)
	if f.HighWatermark() != end {
		f.t.Fatal("the batch is not committed")
	}
}

// followerCycle is all that a follower does for one frame: the append, its flush and the report.
func followerCycle(f *fixture) {
	end := f.log.end + 1
	f.step(frame(1, end-1, end))
	f.log.end = end
	f.done()
	f.grow(end, end)
	if len(f.actions) != 1 {
		f.t.Fatal("no report")
	}
}

func TestTheHotPathDoesNotAllocate(t *testing.T) {
	leader, follower := newLeader(t, Flush), newStreamingFollower(t)
	allocations := testing.AllocsPerRun(1000, func() {
		leaderCycle(leader)
		followerCycle(follower)
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func BenchmarkLeaderCycle(b *testing.B) {
	f := newLeader(b, Flush)
	b.ReportAllocs()
	for b.Loop() {
		leaderCycle(f)
	}
}

func BenchmarkFollowerCycle(b *testing.B) {
	f := newStreamingFollower(b)
	b.ReportAllocs()
	for b.Loop() {
		followerCycle(f)
	}
}
