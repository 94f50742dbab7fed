package commit

import (
	"testing"
	"time"
)

// Producers write as fast as the pacer allows.
func TestTheJournalsRoomLastsUntilTheCheckpointEnds(t *testing.T) {
	const initialRoom, takes = 3 * 128 << 20, 3 * time.Second
	for _, previous := range []time.Duration{takes * 2 / 3, takes, takes * 3 / 2} {
		p, now, room := pacer{lastDuration: previous}, time.Now(), int64(initialRoom)
		p.checkpointStarted(now)
		for end := now.Add(takes); now.Before(end) && room > 0; now = now.Add(p.delay(now)) {
			room -= MaxGroupBytes
			p.charge(now, MaxGroupBytes, room)
		}
		if room <= 0 || room > initialRoom/2 {
			t.Errorf("after a checkpoint of %v: %d MiB are left", previous, room>>20)
		}
	}
}

func TestOnlyLargeGroupsDuringACheckpointAreDelayed(t *testing.T) {
	p, now := pacer{lastDuration: time.Second}, time.Now()
	expect := func(bytes int, room int64, want time.Duration) {
		t.Helper()
		p.charge(now, bytes, room)
		if got := p.delay(now); got != want {
			t.Errorf("%d bytes with room for %d: delay %v, want %v", bytes, room, got, want)
		}
	}
	expect(4<<20, 0, 0)
	p.checkpointStarted(now)
	expect(4<<10, 128<<20, 0)
	now = now.Add(time.Minute)
	expect(4<<20, 128<<20, maxPaceDelay)
	p.checkpointEnded(now)
	expect(4<<20, 0, 0)
}
