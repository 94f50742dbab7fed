package iosched

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheNextPieceStartsWhenTheLastCommitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		s.Do(Compaction, func() { time.Sleep(maxYield) })
		s.CommitStarted()
		s.CommitStarted()
		time.AfterFunc(maxYield/4, s.CommitEnded)
		time.AfterFunc(maxYield/2, s.CommitEnded)
		began := time.Now()
		s.Do(Compaction, func() {})
		if waited := time.Since(began); waited != maxYield/2 {
			t.Errorf("the piece has waited for %v", waited)
		}
	})
}

func TestAPieceWaitsForOneOfItsOwnKindButNotForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 100 * time.Microsecond
		s := New()
		s.CommitStarted()
		go s.Do(Read, func() { time.Sleep(length) })
		synctest.Wait()
		began := time.Now()
		s.Do(Deletion, func() {})
		forOther := time.Since(began)
		s.Do(Read, func() {})
		if forOwn := time.Since(began); forOther != 0 || forOwn != length {
			t.Errorf("a deletion has waited for %v, and a read for %v", forOther, forOwn)
		}
	})
}

func TestNoPieceWaitsLongBehindPiecesThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, asked, release := New(), time.Now(), make(chan struct{})
		s.CommitStarted()
		var started sync.WaitGroup
		for range 64 {
			started.Add(1)
			go s.Do(Read, func() {
				started.Done()
				<-release
			})
		}
		started.Wait()
		close(release)
		if waited := time.Since(asked); waited != maxWait {
			t.Errorf("the last piece has waited for %v", waited)
		}
	})
}

func TestAReaderIsNotSlowedByCommitsThatNeverPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := New(), time.Now()
		s.CommitStarted()
		for range 10 {
			s.Do(Read, func() { time.Sleep(maxYield) })
		}
		if took := time.Since(began); took != 10*maxYield {
			t.Errorf("ten reads took %v", took)
		}
	})
}
