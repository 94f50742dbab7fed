package due

import (
	"cmp"
	"sort"
)

// Entry is a waiting message.
type Entry struct {
	DueMs    int64
	Original int64 // the offset that identifies the message
	Source   int64 // the offset of the record in which it waits
	Size     int32 // of that record, uncompressed
}

func compare(a, b Entry) int {
	switch {
	case a.DueMs != b.DueMs:
		return cmp.Compare(a.DueMs, b.DueMs)
	case a.Original != b.Original:
		return cmp.Compare(a.Original, b.Original)
	}
	return cmp.Compare(a.Source, b.Source)
}

// run is a position in a sorted list of entries. A copy is an independent position, because a block is never modified.
type run struct {
	file       *runFile // nil if block holds all entries
	block      []Entry
	blockStart int64 // the index of block[0]
	next, len  int64
}

func memoryRun(sorted []Entry) run { return run{block: sorted, len: int64(len(sorted))} }

func (r *run) remaining() int64 { return r.len - r.next }

func (r *run) at(i int64) (Entry, error) {
	if i < r.blockStart || i >= r.blockStart+int64(len(r.block)) {
		start := i - i%blockEntries
		block, err := r.file.readBlock(start/blockEntries, min(blockEntries, r.len-start))
		if err != nil {
			return Entry{}, err
		}
		r.block, r.blockStart = block, start
	}
	return r.block[i-r.blockStart], nil
}

// head advances to the first entry whose source is kept, and returns it. ok is false if there is none.
func (r *run) head(keep func(source int64) bool) (e Entry, ok bool, err error) {
	for ; r.next < r.len; r.next++ {
		if e, err = r.at(r.next); err != nil || keep(e.Source) {
			return e, err == nil, err
		}
	}
	return Entry{}, false, nil
}

// seek advances to the first entry that is not below from.
func (r *run) seek(from Entry) (err error) {
	r.next += int64(sort.Search(int(r.remaining()), func(i int) bool {
		e, failed := r.at(r.next + int64(i))
		err = cmp.Or(err, failed)
		return compare(e, from) >= 0
	}))
	return err
}

// merge calls f with the kept entries of all runs in order, until f returns false. It advances the runs.
func merge(runs []run, keep func(source int64) bool, f func(Entry) bool) error {
	// There are few runs, and one of them often supplies many entries in a row. That makes a sorted list faster than a heap.
	type head struct {
		Entry
		run *run
	}
	heads := make([]head, 0, len(runs)) // in descending order
	push := func(r *run) error {
		e, ok, err := r.head(keep)
		if ok {
			i := len(heads)
			for heads = heads[:i+1]; i > 0 && compare(heads[i-1].Entry, e) < 0; i-- {
				heads[i] = heads[i-1]
			}
			heads[i] = head{e, r}
		}
		return err
	}
	for i := range runs {
		if err := push(&runs[i]); err != nil {
			return err
		}
	}
	for len(heads) > 0 {
		first := heads[len(heads)-1]
		if !f(first.Entry) {
			break
		}
		heads = heads[:len(heads)-1]
		first.run.next++
		if err := push(first.run); err != nil {
			return err
		}
	}
	return nil
}

func remaining(runs []run) (n int64) {
	for i := range runs {
		n += runs[i].remaining()
	}
	return n
}
