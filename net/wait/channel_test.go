package wait

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTicksKeepTheirRateAndEndWithDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done, began, ticks := make(chan struct{}), time.Now(), 0
		for range Ticks(done, time.Second) {
			time.Sleep(time.Second / 2)
			if ticks++; ticks == 3 {
				close(done)
			}
		}
		if took := time.Since(began); ticks != 3 || took != 3500*time.Millisecond {
			t.Errorf("%d ticks in %v, want 3 in 3.5s", ticks, took)
		}
		for range Ticks(nil, time.Second) {
			break
		}
	})
}

func TestTimersThatStartAtDifferentTimesFireTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(UntilTick(time.Second))
		want := time.Now().Add(time.Second)
		first := NextTick(time.Second)
		time.Sleep(760 * time.Millisecond)
		for _, c := range []<-chan time.Time{first, NextTick(GridInterval), time.After(RoundUp(time.Millisecond))} {
			if got := <-c; !got.Equal(want) {
				t.Errorf("fired at %v, want %v", got, want)
			}
		}
	})
}

func TestWakeAndIsClosedDoNotBlock(t *testing.T) {
	c := make(chan struct{}, 1)
	if IsClosed(c) {
		t.Error("an open channel is reported as closed")
	}
	Wake(c)
	Wake(c)
	<-c
	close(c)
	if !IsClosed(c) {
		t.Error("a closed channel is reported as open")
	}
}
