package window

import (
	"maps"
	"slices"
	"sort"
)

// Key is the hash of a record's key. Two keys with the same hash are ordered together, which only costs concurrency.
type Key uint64

// NoKey stands for a null key. Such records are not ordered.
const NoKey Key = 0

// none is a link to no entry.
const none = -1

// keyEntry is a record whose finish has not been stored, or several neighbors with the same key. It is removed by making its
// span empty.
type keyEntry struct {
	span
	key Key
	// prev and next are an offset of the key's previous and next entry, or none. An index would change when the entries
	// are compacted.
	prev, next int64
	level      int8 // the window that has the records
}

func (e *keyEntry) removed() bool { return e.first > e.last }

// keyQueues holds a queue of entries for each key. It has no pointers, so the garbage collector does not scan it.
type keyQueues struct {
	entries []keyEntry    // sorted and disjoint
	live    int           // entries that are not removed
	tails   map[Key]int64 // an offset of each key's last entry
	peak    int           // the most keys that tails has had, for which it keeps its memory
}

// search returns the index of the first entry that ends at or after offset.
func (q *keyQueues) search(offset int64) int {
	return sort.Search(len(q.entries), func(i int) bool { return q.entries[i].last >= offset })
}

func (q *keyQueues) at(offset int64) *keyEntry { return &q.entries[q.search(offset)] }

// each calls f for the entries with an offset in s. f must not add entries.
func (q *keyQueues) each(s span, f func(*keyEntry)) {
	for i := q.search(s.first); i < len(q.entries) && q.entries[i].first <= s.last; i++ {
		if e := &q.entries[i]; !e.removed() {
			f(e)
		}
	}
}

// join adds a record to the last entry, and reports whether it could.
func (q *keyQueues) join(offset int64, key Key, level int8) bool {
	if len(q.entries) == 0 || key == NoKey {
		return false
	}
	e := &q.entries[len(q.entries)-1]
	if e.key != key || e.last+1 != offset || e.level != level || e.removed() {
		return false
	}
	e.last = offset
	return true
}

// push adds an entry for a record after all others, and reports whether it is the first of its key.
func (q *keyQueues) push(offset int64, key Key, level int8) (first bool) {
	e := keyEntry{span{offset, offset}, key, none, none, level}
	if key != NoKey {
		if tail, ok := q.tails[key]; ok {
			e.prev, q.at(tail).next = tail, offset
		} else if q.tails == nil {
			q.tails = map[Key]int64{}
		}
		q.tails[key] = offset
		q.peak = max(q.peak, len(q.tails))
	}
	q.entries = append(q.entries, e)
	q.live++
	return e.prev == none
}

// unlink takes a removed entry out of its key's queue. It returns the entry that has become the first, or nil.
func (q *keyQueues) unlink(e *keyEntry) *keyEntry {
	q.live--
	if e.prev != none {
		q.at(e.prev).next = e.next
	}
	switch {
	case e.next != none:
		next := q.at(e.next)
		next.prev = e.prev
		if e.prev == none {
			return next
		}
	case e.prev != none:
		q.tails[e.key] = e.prev
	default:
		delete(q.tails, e.key)
	}
	return nil
}

// compact frees the removed entries once they are the majority.
func (q *keyQueues) compact() {
	const smallMap = 64
	if len(q.entries) <= 2*q.live {
		return
	}
	q.entries = shrink(slices.DeleteFunc(q.entries, func(e keyEntry) bool { return e.removed() }))
	if q.peak > smallMap && len(q.tails) < q.peak/8 {
		tails := make(map[Key]int64, len(q.tails)) // maps.Clone would keep the size
		maps.Copy(tails, q.tails)
		q.tails, q.peak = tails, len(tails)
	}
}

func (q *keyQueues) bytes() int {
	const entryBytes, mapBytesPerKey = 48, 40
	return cap(q.entries)*entryBytes + q.peak*mapBytesPerKey
}
