package share

import (
	"cmp"
	"slices"

	"millrace/broker/api/share/sharestate"
	"millrace/broker/api/share/window"
)

// storedWindows returns the state of one window, or of each level if priority is set or the levels are still separate.
func storedWindows(state sharestate.State, priority bool, deliveryLimit int16) []window.Update {
	if !priority && len(state.Levels) == 0 {
		return []window.Update{storedWindow(state, deliveryLimit)}
	}
	levels := make([]window.Update, window.Levels)
	for i := range levels {
		levels[i] = storedWindow(state.Level(i), deliveryLimit)
	}
	return levels
}

func storedWindow(state sharestate.State, deliveryLimit int16) window.Update {
	u := window.Update{Start: state.StartOffset}
	for _, b := range state.Batches {
		r := window.Stored{First: max(b.FirstOffset, u.Start), Last: b.LastOffset, State: window.State(b.State), Deliveries: b.DeliveryCount}
		switch {
		case b.State == sharestate.ArchivingExpired:
			r.State, r.Cause = window.Archiving, window.Expired
		case b.State == sharestate.Archiving && b.DeliveryCount == 0:
			r.Cause = window.Unmatched
		case b.DeliveryCount < deliveryLimit: // the other causes are not stored, and this is Kafka's guess too
			r.Cause = window.Rejected
		}
		if r.First <= r.Last {
			u.Ranges = append(u.Ranges, r)
		}
	}
	return u
}

// stateChange returns the write for the updates of a window.Set, without the epochs.
func stateChange(updates []window.Update) sharestate.State {
	if len(updates) == 1 {
		return windowChange(updates[0])
	}
	change := sharestate.State{StartOffset: updates[0].Start, Levels: make([]sharestate.State, len(updates))}
	for i, u := range updates {
		change.StartOffset, change.Levels[i] = min(change.StartOffset, u.Start), windowChange(u)
	}
	return change
}

func windowChange(u window.Update) sharestate.State {
	change := sharestate.State{StartOffset: u.Start, Batches: make([]sharestate.Batch, len(u.Ranges))}
	for i, r := range u.Ranges {
		b := sharestate.Batch{FirstOffset: r.First, LastOffset: r.Last, State: sharestate.DeliveryState(r.State), DeliveryCount: r.Deliveries}
		if r.State == window.Archiving && r.Cause == window.Expired {
			b.State = sharestate.ArchivingExpired
		}
		change.Batches[i] = b
	}
	return change
}

// archiving returns the archiving ranges of updates, sorted and disjoint. Those that were stored before the levels were
// separate occur in each level.
func archiving(updates []window.Update) []window.Stored {
	var all []window.Stored
	for _, u := range updates {
		for _, r := range u.Ranges {
			if r.State == window.Archiving {
				all = append(all, r)
			}
		}
	}
	slices.SortFunc(all, func(a, b window.Stored) int { return cmp.Compare(a.First, b.First) })
	disjoint, next := all[:0], int64(0)
	for _, r := range all {
		if r.First = max(r.First, next); r.First <= r.Last {
			disjoint, next = append(disjoint, r), r.Last+1
		}
	}
	return disjoint
}
