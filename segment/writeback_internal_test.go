package segment

import (
	"fmt"
	"testing"

	"millrace/net/runtest"
	"millrace/segment/batch"
)

// A checkpoint that a caller waits for also serves a pending request. Later requests must not be lost.
func TestCheckpointRequestsStillWorkAfterAnAwaitedOne(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitDirect})
	answer := make(chan bool, 1)
	d.checkpointer.mu.Lock()
	d.checkpointer.request()
	d.checkpointer.recycleWaiters = append(d.checkpointer.recycleWaiters, answer)
	d.checkpointer.mu.Unlock()
	<-answer
	for range 3 {
		before := d.stats.Checkpoints.Load()
		until(t, func() bool { d.checkpointer.request(); return d.stats.Checkpoints.Load() > before })
	}
}

// A batch that can never fit into the journal must not wait for room in it.
func TestABatchTooLargeForTheJournalIsCommitted(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitJournal, JournalBytes: 512 << 10})
	l := openLog(t, d, "t", unlimited)
	for _, n := range []int{10_000, 10_000, 10_000, 600_000, 10_000} {
		if _, err := l.Append(oneRecord(t, n), 0); err != nil {
			t.Fatal(err)
		}
		awaitDurable(t, l)
	}
}

func TestSkipCorruptSeesDataBeforeItsWriteback(t *testing.T) {
	d := openDir(t, DirOptions{Commit: commitJournal})
	l := openLog(t, d, "t", unlimited)
	for range 3 {
		if _, err := l.Append(oneRecord(t, 5000), 0); err != nil {
			t.Fatal(err)
		}
		awaitDurable(t, l)
	}
	found := 0
	if err := l.Batches(BatchOptions{UpTo: 3, SkipCorrupt: true}, func(batch.Batch) error { found++; return nil }); err != nil || found != 3 {
		t.Errorf("%d batches, %v", found, err)
	}
}

// The journal is much faster than write-back here. No append is refused, and each record is read from memory.
func TestProducersAreSlowedToTheRateOfWriteback(t *testing.T) {
	runtest.SkipUnlessLong(t)
	d := openDir(t, DirOptions{Commit: commitJournal, SlabBytes: 16 << 20, Disk: slowWrites{}})
	var logs []*Log
	for i := range 200 {
		logs = append(logs, openLog(t, d, fmt.Sprint("t", i), unlimited))
	}
	b := oneRecord(t, 8000)
	for offset := range int64(40) {
		for _, l := range logs {
			if _, err := l.Append(b, 0); err != nil {
				t.Fatalf("offset %d: %v", offset, err)
			}
			ranges, _, err := l.Read(nil, ReadOptions{Offset: offset, UpTo: offset + 1, MinOne: true})
			if err != nil || ranges[0].Mem == nil {
				t.Fatalf("offset %d is not in memory: %v", offset, err)
			}
			releaseFrom(ranges, 0)
		}
		for _, l := range logs {
			awaitDurable(t, l)
		}
	}
}
