package wait

import (
	"testing"
	"time"
)

func TestDelaysDoubleUpToTheMaximum(t *testing.T) {
	for _, b := range []Backoff{{time.Millisecond, 100 * time.Millisecond}, {time.Second, 4 * time.Second}, {3, 7}, {time.Minute, time.Hour}} {
		for n, want := 0, b.First; n < 200; n, want = n+1, min(2*want, b.Max) {
			if got := b.Delay(n); got != want {
				t.Fatalf("%v: delay %d is %v, want %v", b, n, got, want)
			}
		}
	}
}

func TestSleepEndsWhenTheChannelIsClosed(t *testing.T) {
	done := make(chan struct{})
	if !Sleep(done, time.Millisecond) {
		t.Error("interrupted while the channel was open")
	}
	close(done)
	if Sleep(done, time.Hour) {
		t.Error("not interrupted")
	}
}
