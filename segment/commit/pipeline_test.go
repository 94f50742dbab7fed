package commit

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/uring"
)

func isGroup(op *uring.Op) bool {
	_, is := op.Owner.(*group)
	return is
}

func isWriteback(op *uring.Op) bool { return !op.Durable }

// The fixture checks that nothing is acknowledged before it is on disk, and that the engine is never overfilled.
// The journal is small and never recycled, so it fills up during each run.
func TestEveryByteIsAcknowledgedAndWrittenInWhateverOrderWritesComplete(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			f, random := start(t), rand.New(rand.NewPCG(seed, 0))
			var logs []*fakeLog
			for range 1 + random.IntN(3*WriteDepth) {
				logs = append(logs, f.newLog())
			}
			for range 2000 {
				switch ops := f.operations(); {
				case len(ops) > 0 && random.IntN(2) == 0:
					f.complete(ops[random.IntN(len(ops))], nil)
				case random.IntN(50) == 0:
					f.mu.Lock()
					f.pressure = random.IntN(2)
					f.mu.Unlock()
				default:
					logs[random.IntN(len(logs))].append(1 + random.IntN(largeBytes*5/4))
				}
			}
			f.completeAll()
			for _, l := range logs {
				if l.acknowledged != l.appended || l.written != l.appended {
					t.Fatalf("seed %d: of %d bytes, %d are acknowledged and %d written", seed, l.appended, l.acknowledged, l.written)
				}
			}
		})
	}
}

func TestSmallCommitsThatArriveDuringAFlushShareTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.newLog().append(100)
		if len(f.operations()) != 1 {
			t.Fatal("a lone append is not written at once")
		}
		for range 100 {
			f.newLog().append(100)
		}
		f.completeAll()
		if flushes, logs := f.stats.Flushes.Load(), f.stats.JournalLogs.Load(); flushes != 2 || logs != 101 {
			t.Errorf("%d logs took %d flushes", logs, flushes)
		}
	})
}

func TestALargeCommitDoesNotWaitForAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		small, large := f.newLog(), f.newLog()
		small.append(100)
		large.append(largeBytes)
		f.complete(f.operations()[1], nil)
		if small.uncommitted() != 100 || large.uncommitted() != 0 {
			t.Errorf("%d and %d bytes are not acknowledged", small.uncommitted(), large.uncommitted())
		}
	})
}

func TestDirectCommitsLeaveRoomForWriteback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.newLog().append(100)
		for range 3 * WriteDepth {
			f.newLog().append(largeBytes)
		}
		f.complete(f.operations()[0], nil) // the group, whose log now needs a write-back
		f.complete(f.operations()[0], nil)
		if !slices.ContainsFunc(f.operations(), isWriteback) {
			t.Error("another direct commit has taken the free place")
		}
	})
}

func TestGroupsWaitForWritebackWhenMemoryIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		for range 1 + 2*writebackDepth {
			f.newLog().append(1000)
		}
		f.complete(f.operations()[0], nil)
		f.mu.Lock()
		f.pressure = 1
		f.mu.Unlock()
		late := f.newLog()
		late.append(100)
		ops := f.operations()
		f.complete(ops[slices.IndexFunc(ops, isGroup)], nil) // its logs need more write-backs than may be in flight
		if slices.ContainsFunc(f.operations(), isGroup) {
			t.Error("the next group has not waited")
		}
		f.completeAll()
		if late.uncommitted() != 0 {
			t.Error("the next group is never written")
		}
	})
}

func TestAFailedGroupIsNotAcknowledgedAndTakesTheLogDirOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		first, second := f.newLog(), f.newLog()
		first.append(100)
		second.append(100)
		f.complete(f.operations()[0], unix.EIO)
		if !errors.Is(f.Err(), unix.EIO) || len(f.operations()) > 0 || first.uncommitted()+second.uncommitted() != 200 {
			t.Errorf("the error is %v, and %d writes are in flight", f.Err(), len(f.operations()))
		}
	})
}

func TestAFailedEngineAcknowledgesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		l := f.newLog()
		l.append(100)
		f.completed <- nil
		synctest.Wait()
		if !errors.Is(f.Err(), errEngine) || !f.pipeline.Dead() || l.uncommitted() != 100 {
			t.Errorf("the error is %v, and %d bytes are not acknowledged", f.Err(), l.uncommitted())
		}
	})
}

func TestAPacedGroupIsWrittenAfterItsDelayOrWhenTheCheckpointEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		l := f.newLog()
		f.pipeline.pacer.lastDuration = 1000 * time.Hour
		f.pipeline.CheckpointStarted()
		for _, endDelay := range []func(){func() { time.Sleep(maxPaceDelay) }, f.pipeline.CheckpointEnded} {
			for l.uncommitted() == 0 {
				l.append(100)
				f.completeAll()
			}
			endDelay()
			f.completeAll()
			if l.uncommitted() != 0 {
				t.Fatal("the group still waits")
			}
		}
	})
}

func TestAFailedEngineIsReportedOnlyAfterTheCopierHasStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		for range 100 { // all but the first wait in the second group
			f.newLog().append(largeBytes - 1)
		}
		first := f.operations()[0]
		first.Owner.(*group).members[0].(*fakeLog).reachedDisk()
		f.completed <- first
		f.completed <- nil
		synctest.Wait() // Fail checks the copier
		if !errors.Is(f.Err(), errEngine) {
			t.Errorf("the error is %v", f.Err())
		}
	})
}
