package due

import (
	"iter"
	"slices"
)

// Position says how much of a log an index reflects.
type Position struct {
	End         int64 // the offset after the last batch that was applied
	LeaderEpoch int32 // of that batch
}

// Index holds the messages that wait below End. The zero Index is empty.
type Index struct {
	state
	saving []run   // in memory; part of the Save in progress
	recent []run   // in memory; each is much longer than the next
	added  []Entry // not yet in a run
}

// state is what a checkpoint holds.
type state struct {
	Position
	Purged      int64 // the argument of the last Purge
	waiting     offsetSet
	uncommitted map[int64]*offsetSet // the sources in each producer's open transaction
	unread      offsetSet            // where the log could not be read, so that the index may be wrong
	files       []run                // oldest first
}

// known reports whether a message waits in source, or will if its transaction commits.
func (s *state) known(source int64) bool {
	if s.waiting.has(source) {
		return true
	}
	for _, set := range s.uncommitted {
		if set.has(source) {
			return true
		}
	}
	return false
}

// Add adds a message. A source must not be added twice.
func (x *Index) Add(e Entry) {
	x.waiting.add(e.Source)
	x.added = append(x.added, e)
}

// AddInTransaction adds a message that waits only after EndTransaction has committed it.
func (x *Index) AddInTransaction(producerID int64, e Entry) {
	set := x.uncommitted[producerID]
	if set == nil {
		set = new(offsetSet)
		if x.uncommitted == nil {
			x.uncommitted = map[int64]*offsetSet{}
		}
		x.uncommitted[producerID] = set
	}
	set.add(e.Source)
	x.added = append(x.added, e)
}

// EndTransaction commits or aborts a producer's messages, if it has any.
func (x *Index) EndTransaction(producerID int64, commit bool) {
	if set := x.uncommitted[producerID]; set != nil && commit {
		for source := range set.all {
			x.waiting.add(source)
		}
	}
	delete(x.uncommitted, producerID)
}

// Remove ends the wait in a source, if there is one.
func (x *Index) Remove(source int64) { x.waiting.remove(source) }

// RemoveBelow removes the messages whose source is below offset, and returns how many of them were waiting.
func (x *Index) RemoveBelow(offset int64) int64 {
	for id, set := range x.uncommitted {
		set.removeBelow(offset)
		if set.len == 0 {
			delete(x.uncommitted, id)
		}
	}
	x.unread.removeBelow(offset)
	return x.waiting.removeBelow(offset)
}

// Purge removes the messages whose source is below offset, and remembers the offset.
func (x *Index) Purge(offset int64) {
	x.RemoveBelow(offset)
	x.Purged = offset
}

// AddUnread records that the log could not be read at an offset below End.
func (x *Index) AddUnread(offset int64) { x.unread.add(offset) }

// NextUnread returns the first such offset that is at least from, or false if there is none.
func (x *Index) NextUnread(from int64) (int64, bool) {
	for offset := range x.unread.all {
		if offset >= from {
			return offset, true
		}
	}
	return 0, false
}

// OpenTransactions returns the lowest source of each producer that has messages in an open transaction.
func (x *Index) OpenTransactions() map[int64]int64 {
	first := make(map[int64]int64, len(x.uncommitted))
	for id, set := range x.uncommitted {
		first[id] = set.firstBelow(x.End)
	}
	return first
}

// Len returns the number of waiting messages.
func (x *Index) Len() int64 { return x.waiting.len }

// Has reports whether a message waits in a source.
func (x *Index) Has(source int64) bool { return x.waiting.has(source) }

// Sources yields the sources of the waiting messages in ascending order.
func (x *Index) Sources() iter.Seq[int64] { return x.waiting.all }

// CountBelow returns the number of waiting messages whose source is below offset.
func (x *Index) CountBelow(offset int64) int64 { return x.waiting.countBelow(offset) }

// FirstUncommitted returns the lowest source in an open transaction, or End.
func (x *Index) FirstUncommitted() int64 {
	first := x.End
	for _, set := range x.uncommitted {
		first = set.firstBelow(first)
	}
	return first
}

// FirstNeeded returns the lowest offset in which a message waits or may wait. It is at most End.
func (x *Index) FirstNeeded() int64 { return x.waiting.firstBelow(x.FirstUncommitted()) }

// Unsaved returns the number of entries that are only in memory, apart from those of a Save in progress.
func (x *Index) Unsaved() int64 { return remaining(x.recent) + int64(len(x.added)) }

// InMemory returns the number of entries that are only in memory, including those of a Save in progress.
func (x *Index) InMemory() int64 { return x.Unsaved() + remaining(x.saving) }

// SetBytes returns the memory of the sets of offsets.
func (x *Index) SetBytes() int64 {
	const chunkBytes = 8 + chunkOffsets/8
	n := len(x.waiting.chunks) - x.waiting.emptied
	for _, set := range x.uncommitted {
		n += len(set.chunks)
	}
	return int64(max(n, 0)) * chunkBytes
}

// Each calls f with the waiting messages in the order of due time and original offset, until f returns false.
func (x *Index) Each(f func(Entry) bool) error {
	runs, err := x.runs()
	if err != nil {
		return err
	}
	return merge(runs, x.waiting.has, f)
}

// runs returns copies of all runs, after it has advanced each past the entries that no longer count.
func (x *Index) runs() ([]run, error) {
	x.sortAdded()
	empty := x.waiting.len == 0 && len(x.uncommitted) == 0
	for _, runs := range [...][]run{x.files, x.saving, x.recent} {
		for i := range runs {
			if empty { // as after a purge, which should not have to read every entry
				runs[i].next = runs[i].len
			}
			if _, _, err := runs[i].head(x.known); err != nil {
				return nil, err
			}
		}
	}
	x.recent = slices.DeleteFunc(x.recent, func(r run) bool { return r.remaining() == 0 })
	return slices.Concat(x.files, x.saving, x.recent), nil
}

// sortAdded makes a run of the added entries, and merges it with recent runs of similar length.
func (x *Index) sortAdded() {
	if len(x.added) == 0 {
		return
	}
	slices.SortFunc(x.added, compare)
	x.recent, x.added = append(x.recent, memoryRun(x.added)), nil
	from := mergeFrom(x.recent[:len(x.recent)-1], x.recent[len(x.recent)-1].len, 2)
	if parts := x.recent[from:]; len(parts) > 1 {
		merged := make([]Entry, 0, remaining(parts))
		_ = merge(parts, x.known, func(e Entry) bool { // runs in memory cannot fail
			merged = append(merged, e)
			return true
		})
		x.recent = slices.Replace(x.recent, from, len(x.recent), memoryRun(merged))
	}
}

// mergeFrom returns the first of the runs to merge with n new entries, so that the run before is more than ratio times as
// long as the result. That keeps the number of runs, and how often an entry is merged, logarithmic.
func mergeFrom(runs []run, n, ratio int64) int {
	i := len(runs)
	for ; i > 0 && runs[i-1].remaining() <= ratio*n; i-- {
		n += runs[i-1].remaining()
	}
	return i
}

// Close closes the files. No Save may be in progress.
func (x *Index) Close() { closeFiles(x.files) }

// View is a copy of the waiting messages at one moment.
type View struct {
	// Settled is the offset below which the view has every message that waits or will wait.
	Settled int64

	waiting offsetSet
	runs    []run
}

// View returns the current messages.
func (x *Index) View() (*View, error) {
	runs, err := x.runs()
	return &View{x.FirstUncommitted(), x.waiting.clone(), runs}, err
}

// Len returns the number of waiting messages.
func (v *View) Len() int64 { return v.waiting.len }

// Each is Index.Each from a due time and original offset on. It fails with os.ErrClosed if the index has replaced a file
// since the view was made.
func (v *View) Each(dueMs, original int64, f func(Entry) bool) error {
	runs := slices.Clone(v.runs)
	for i := range runs {
		if err := runs[i].seek(Entry{DueMs: dueMs, Original: original}); err != nil {
			return err
		}
	}
	return merge(runs, v.waiting.has, f)
}
