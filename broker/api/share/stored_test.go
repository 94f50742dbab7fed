package share

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"millrace/broker/api/share/window"
)

const storedDeliveryLimit = 3

// drawUpdates returns the updates of one window or of all levels, with each cause that storage preserves.
func drawUpdates(t *rapid.T) []window.Update {
	kinds := rapid.SampledFrom([]window.Stored{
		{State: window.Available, Deliveries: 1},
		{State: window.Acknowledged, Deliveries: 2},
		{State: window.Archived, Deliveries: 1},
		{State: window.Archiving, Deliveries: storedDeliveryLimit, Cause: window.LimitReached},
		{State: window.Archiving, Deliveries: 1, Cause: window.Rejected},
		{State: window.Archiving, Cause: window.Expired},
		{State: window.Archiving, Cause: window.Unmatched},
	})
	small := rapid.Int64Range(0, 3)
	updates := make([]window.Update, rapid.SampledFrom([]int{1, window.Levels}).Draw(t, "windows"))
	for i := range updates {
		next := small.Draw(t, "start")
		updates[i].Start = next
		for _, r := range rapid.SliceOf(kinds).Draw(t, "ranges") {
			r.First = next + small.Draw(t, "gap")
			r.Last = r.First + small.Draw(t, "length")
			updates[i].Ranges, next = append(updates[i].Ranges, r), r.Last+1
		}
	}
	return updates
}

func statesByOffset(u window.Update) map[int64]window.Stored {
	states := map[int64]window.Stored{}
	for _, r := range u.Ranges {
		state := window.Stored{State: r.State, Deliveries: r.Deliveries}
		switch r.State {
		case window.Archiving:
			state.Cause = r.Cause
		case window.Acknowledged, window.Archived: // storage merges finished ranges
			state = window.Stored{State: window.Archived}
		}
		for offset := r.First; offset <= r.Last; offset++ {
			states[offset] = state
		}
	}
	return states
}

func TestWindowsAreLoadedAsTheyWereStored(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		stored := drawUpdates(t)
		loaded := storedWindows(stateChange(stored), false, storedDeliveryLimit)
		same := func(a, b window.Update) bool {
			return a.Start == b.Start && maps.Equal(statesByOffset(a), statesByOffset(b))
		}
		if !slices.EqualFunc(loaded, stored, same) {
			t.Fatalf("loaded %v, want %v", loaded, stored)
		}
	})
}

func TestAnOffsetThatSeveralLevelsArchiveGetsOneDeadLetter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		updates := drawUpdates(t)
		var got, want []int64
		for _, u := range updates {
			for offset, r := range statesByOffset(u) {
				if r.State == window.Archiving && !slices.Contains(want, offset) {
					want = append(want, offset)
				}
			}
		}
		slices.Sort(want)
		for _, r := range archiving(updates) {
			for offset := r.First; offset <= r.Last; offset++ {
				got = append(got, offset)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("archiving %v, want %v", got, want)
		}
	})
}
