package segment

import (
	"bytes"
	"fmt"
	"iter"
	"math"
	"slices"
	"sort"
	"time"

	"millrace/net/wait"
	"millrace/segment/slab"
	"millrace/segment/uring"
)

// tailSlab is a slab that holds a range of a segment. A slab is a buffer from the log dir's pool, in one of three sizes
// (slab.Class).
type tailSlab struct {
	slab *slab.Slab
	gen  uint32 // the slab's generation when the log got it; the pool changes that when it recycles the slab
	seg  *segment
	pos  int64  // position in the file of the slab's first byte; a multiple of 4 KiB with direct I/O
	used int    // number of bytes filled
	mem  []byte // the whole memory of the slab
}

func (t *tailSlab) end() int64 { return t.pos + int64(t.used) }

// tail is the sequence of slabs that hold the end of a log, in the order of their segments and positions. An append calls
// reserve and then write to copy a batch into them. The writer and readers take the bytes from there. Guarded by Log.mu.
//
//	slabs  [ parked | parked | ... | owned | owned | current ]
//	                                 ^ slabs[firstOwned]
//
// The current slab is the one that takes new bytes.
//
// The log owns a slab until all of its bytes are in the segment's file. It then parks the slab: it hands its reference to
// the pool, but keeps the entry for readers. The pool may recycle a parked slab, or move it to its cache, at any time.
// Reads of the slab detect that. Parked slabs need not be adjacent in the file.
//
// Bytes can be durable (below segment.durablePos) before they are in the segment's file (below segment.written). Small appends
// first go to the journal, the log dir's write-ahead log. Write-back later copies them from the slabs to the segment's file.
type tail struct {
	pool       *slab.Pool
	blockBytes int64 // the block size: slabs begin at multiples of this in the file
	// urgent is set for a log that the broker cannot work without. It may exceed the memory budget.
	urgent bool

	slabs      []tailSlab
	firstOwned int  // index of the first owned slab, which is also the number of parked ones
	hasCurrent bool // the last slab is current, so it accepts more bytes

	// partialBlock holds the bytes of the active segment after its last block boundary, while no slab is current. Direct I/O
	// writes whole blocks, so the next slab must begin with these bytes. Buffered I/O does not use it.
	partialBlock []byte

	nextClass slab.Class   // the size of the next slab
	openedAt  time.Time    // when the current slab was opened
	reserved  []*slab.Slab // taken from the pool by reserve, and not yet used by write

	// These decide whether the pool should keep new slabs in its cache; see cacheable.
	following         bool        // the log is a follower: its last batch came from a leader
	lastConsumerRead  wait.Moment // the last read by a consumer; needs no lock
	parkedMostlyEmpty bool        // the last slab was parked when it was mostly empty
}

// consumerTimeout is how long after a consumer's last read a follower still caches new data.
const consumerTimeout = time.Minute

// cacheable reports whether a new slab for need bytes should move to the pool's cache when it is evicted. Two kinds of log
// are not worth caching. One is a follower without consumers, which is the usual follower. The other gets only a few bytes
// now and then, and would fill the cache with mostly empty slabs.
func (t *tail) cacheable(need int) bool {
	hasReaders := !t.following || t.lastConsumerRead.Age() < consumerTimeout
	staysMostlyEmpty := t.parkedMostlyEmpty && need < slab.Small.Bytes()/4
	return hasReaders && !staysMostlyEmpty
}

// room returns the free bytes in the current slab.
func (t *tail) room() int {
	if !t.hasCurrent {
		return 0
	}
	last := &t.slabs[len(t.slabs)-1]
	return len(last.mem) - last.used
}

const (
	// fastFillTime is the time within which a slab must fill up for the next one to be larger.
	fastFillTime = time.Second
	// slowFillTime is the time after which a slab has filled so slowly that the next one is smaller.
	slowFillTime = 8 * fastFillTime
	// targetSlabsPerBatch is how many slabs a batch may span before a larger class is used. If it were 1, a log whose
	// batches just exceed the smallest slab would use eight times as much memory as it has data.
	targetSlabsPerBatch = 4
	// maxSlabsPerBatch limits the slabs of one batch, because each needs an iovec in a write that also covers other
	// batches. The limit matters when memory is short and the pool returns smaller slabs than requested.
	maxSlabsPerBatch = uring.MaxIovecs / 2
)

// reserve allocates the slabs for n more bytes of seg, so that write cannot fail. It returns false if the memory budget
// is used up, or the bytes would take more than maxSlabsPerBatch slabs. If urgent is set, the slabs may exceed the budget.
func (t *tail) reserve(seg *segment, n int, urgent bool) bool {
	// Work out how many bytes need new slabs.
	need := n
	if t.hasCurrent && t.slabs[len(t.slabs)-1].seg == seg {
		need -= t.room()
		if need <= 0 {
			return true
		}
		t.parkedMostlyEmpty = false // this batch fills the current slab
		t.adaptNextClass()
	} else {
		need += int(seg.size % t.blockBytes) // a new slab begins with a copy of the last, partial block
	}
	for _, s := range t.reserved {
		need -= len(s.Bytes())
	}
	// A large batch gets larger slabs, without changing the size for later batches.
	class := t.nextClass
	for class < slab.Large && targetSlabsPerBatch*class.Bytes() < need {
		class++
	}
	cacheable := t.cacheable(need)
	for need > 0 {
		s := t.get(class, urgent, cacheable)
		if s == nil {
			t.releaseReserved()
			return false
		}
		t.reserved = append(t.reserved, s)
		need -= len(s.Bytes())
		if len(t.reserved) > maxSlabsPerBatch {
			t.releaseReserved()
			return false
		}
	}
	return true
}

// adaptNextClass adapts the size of the next slab to the log's rate. It is called when the current slab fills up.
func (t *tail) adaptNextClass() {
	fillTime := time.Since(t.openedAt)
	switch {
	case t.nextClass > slab.Small && t.needsSmallerSlabs(fillTime):
		t.nextClass--
	case t.nextClass < slab.Large && fillTime < fastFillTime && t.pool.LowUsage():
		t.nextClass++
	}
}

// needsSmallerSlabs reports whether the current slab has filled slowly, or the pool has little memory to spare.
func (t *tail) needsSmallerSlabs(fillTime time.Duration) bool {
	return fillTime > slowFillTime || !t.pool.LowUsage()
}

// releaseReserved returns the reserved slabs to the pool.
func (t *tail) releaseReserved() {
	for _, s := range t.reserved {
		s.Release()
	}
	t.reserved = t.reserved[:0]
}

// get takes a slab from the pool, or returns nil if there is no memory. The slab may be of another class than c.
func (t *tail) get(c slab.Class, urgent, cacheable bool) *slab.Slab {
	switch {
	case urgent || t.urgent:
		return t.pool.GetUrgent(c)
	case cacheable:
		return t.pool.GetCacheable(c)
	}
	return t.pool.Get(c)
}

// write copies p to pos, which is the end of seg. The caller has called reserve.
func (t *tail) write(seg *segment, pos int64, p []byte) {
	for len(p) > 0 {
		if t.hasCurrent && t.slabs[len(t.slabs)-1].seg != seg {
			t.closeCurrent()
		}
		if t.room() == 0 {
			t.openNextSlab(seg, pos)
		}
		last := &t.slabs[len(t.slabs)-1]
		n := copy(last.mem[last.used:], p)
		last.used += n
		pos += int64(n)
		p = p[n:]
	}
}

// openNextSlab makes a reserved slab the current one. The slab starts at the beginning of the block that contains pos.
func (t *tail) openNextSlab(seg *segment, pos int64) {
	s := t.reserved[0]
	copy(t.reserved, t.reserved[1:])
	t.reserved = t.reserved[:len(t.reserved)-1]
	if len(t.slabs) == cap(t.slabs) {
		// Prune before the array grows. Then leave room for as many entries again, so that pruning stays rare.
		t.prune()
		t.slabs = slices.Grow(t.slabs, len(t.slabs))
	}
	ts := tailSlab{slab: s, gen: s.Generation(), seg: seg, pos: pos - pos%t.blockBytes, mem: s.Bytes()}
	if ts.pos < pos { // pos is inside a block, so the slab begins with that block's earlier bytes
		ts.used = copy(ts.mem, t.partialBlock)
	}
	t.partialBlock = nil
	t.slabs = append(t.slabs, ts)
	t.hasCurrent = true
	t.openedAt = time.Now()
}

// closeCurrent stops appending to the current slab.
func (t *tail) closeCurrent() { t.hasCurrent = false }

// prune removes the entries of parked slabs that the pool has recycled. It also removes those of deleted segments, and
// tells the pool that their data is no longer needed.
func (t *tail) prune() {
	kept := slices.DeleteFunc(t.slabs[:t.firstOwned], func(ts tailSlab) bool {
		if ts.seg.dropped {
			t.pool.Drop(ts.slab, ts.gen)
		}
		return ts.seg.dropped || !ts.slab.Readable(ts.gen)
	})
	t.slabs = slices.Delete(t.slabs, len(kept), t.firstOwned)
	t.firstOwned = len(kept)
	if len(t.slabs) < cap(t.slabs)/8 || len(t.slabs) == 0 { // free a mostly unused array
		t.slabs = append([]tailSlab(nil), t.slabs...)
	}
}

// park hands owned slabs to the pool, oldest first. It stops at a slab that is still being filled, or has bytes that are
// not in the file yet (segment.written).
func (t *tail) park() {
	for t.firstOwned < len(t.slabs) {
		ts := &t.slabs[t.firstOwned]
		isLast := t.firstOwned == len(t.slabs)-1
		if isLast && t.hasCurrent && t.room() > 0 {
			return
		}
		if ts.end() > ts.seg.written {
			return
		}
		if isLast {
			t.hasCurrent = false
		}
		t.pool.Park(ts.slab)
		t.firstOwned++
	}
}

// uncommitted yields the bytes of seg that are not durable yet, in order. The log owns their slabs, so the caller needs
// no reference of its own.
func (t *tail) uncommitted(seg *segment) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		// Find the slab that holds the first byte that is not durable. It is near the end, so search backwards. A binary
		// search would read entries that are not in the CPU cache.
		pos := seg.durablePos
		i := len(t.slabs) - 1
		for ; i >= t.firstOwned; i-- {
			if t.slabs[i].seg == seg && t.slabs[i].pos <= pos {
				break
			}
		}
		for ; pos < seg.size; i++ {
			if i < t.firstOwned || t.slabs[i].seg != seg {
				panic(fmt.Sprintf("segment: %s: uncommitted bytes at %d are not in memory", seg.path, pos))
			}
			ts := &t.slabs[i]
			if !yield(ts.mem[pos-ts.pos : ts.used]) {
				return
			}
			pos = ts.end()
		}
	}
}

// bytesToFreeSlab returns how many bytes of seg must be written back before the oldest owned slab can be parked. It returns
// math.MaxInt64 if write-back would free no slab: the log owns none, or the oldest is still being filled or belongs to
// another segment.
func (t *tail) bytesToFreeSlab(seg *segment) int64 {
	ownsNone := t.firstOwned == len(t.slabs)
	ownsOnlyCurrent := t.hasCurrent && t.firstOwned == len(t.slabs)-1
	if ownsNone || ownsOnlyCurrent || t.slabs[t.firstOwned].seg != seg {
		return math.MaxInt64
	}
	return t.slabs[t.firstOwned].end() - seg.written
}

// releaseIdle parks the current slab if it is the only owned one, is completely written, and was opened at least minAge
// ago. The last, partial block is kept for the next append.
func (t *tail) releaseIdle(minAge time.Duration) {
	if !t.hasCurrent || t.firstOwned != len(t.slabs)-1 || time.Since(t.openedAt) < minAge {
		return
	}
	last := &t.slabs[len(t.slabs)-1]
	if last.end() > last.seg.written {
		return
	}
	if part := last.end() % t.blockBytes; part != 0 {
		t.partialBlock = append([]byte(nil), last.mem[last.used-int(part):last.used]...)
	}
	t.nextClass = slab.Small
	t.parkedMostlyEmpty = last.used < len(last.mem)/4
	t.hasCurrent = false
	t.park()
}

// parkAll parks every slab when the log's files are closed, so that consumers still find its data. All bytes must be
// written.
func (t *tail) parkAll() {
	const anyAge = 0
	t.releaseIdle(anyAge)
	t.park()
	t.partialBlock = nil
	t.prune()
}

// drop releases all slabs when the log is deleted, truncated or closed. No write may be in flight.
func (t *tail) drop() {
	for i := range t.slabs {
		if i < t.firstOwned { // parked, so the pool has the reference
			t.pool.Drop(t.slabs[i].slab, t.slabs[i].gen)
		} else {
			t.slabs[i].slab.Release()
		}
	}
	clear(t.slabs)
	t.slabs = t.slabs[:0]
	t.firstOwned = 0
	t.hasCurrent = false
	t.partialBlock = nil
}

// slabAt returns the entry that covers position pos of seg, or nil. Its slab may have been recycled. next is the index
// of the first entry that begins after pos.
func (t *tail) slabAt(seg *segment, pos int64) (ts *tailSlab, next int) {
	i := t.search(seg, pos)
	if i >= 0 && pos < t.slabs[i].end() && t.slabs[i].seg == seg {
		ts = &t.slabs[i]
	}
	return ts, i + 1
}

// maxSkippedSlabs is the most entries of recycled slabs that a read skips without pruning the list.
const maxSkippedSlabs = 32

// read returns up to n bytes at pos of seg from one slab. If they are not in memory, r.Mem is nil, and the caller must
// read the file up to the position fileEnd. That is where the next readable slab of seg begins, or seg.size if there is
// none.
func (t *tail) read(seg *segment, pos, n int64) (r Range, fileEnd int64) {
	ts, next := t.slabAt(seg, pos)
	if ts != nil {
		from, to := int(pos-ts.pos), int(min(pos+n, ts.end())-ts.pos) // within the slab
		if mem, ref, ok := ts.slab.Read(ts.gen, from, to); ok {
			return Range{Mem: mem, Len: len(mem), Ref: ref}, 0
		}
	}
	fileEnd = seg.size
	i := next
	for ; i < len(t.slabs) && t.slabs[i].seg == seg; i++ {
		if t.slabs[i].slab.Readable(t.slabs[i].gen) {
			fileEnd = t.slabs[i].pos
			break
		}
	}
	if i-next > maxSkippedSlabs {
		t.prune()
	}
	return Range{}, fileEnd
}

// search returns the index of the last slab that begins at or before position pos of seg, or -1.
func (t *tail) search(seg *segment, pos int64) int {
	after := sort.Search(len(t.slabs), func(i int) bool {
		ts := &t.slabs[i]
		if ts.seg == seg {
			return ts.pos > pos
		}
		return ts.seg.baseOffset >= seg.baseOffset // the slab belongs to a later segment
	})
	return after - 1
}

// copyOut copies the bytes at pos of seg to b, as far as they are in memory, and returns their number.
func (t *tail) copyOut(seg *segment, pos int64, b []byte) (n int) {
	for n < len(b) {
		ts, _ := t.slabAt(seg, pos+int64(n))
		if ts == nil {
			break
		}
		from := int(pos-ts.pos) + n // where the next byte is within the slab
		part := b[n:min(len(b), n+ts.used-from)]
		if !ts.slab.Copy(part, ts.gen, from) {
			break
		}
		n += len(part)
	}
	return n
}

// holds reports whether the bytes at pos of seg are in memory and equal to b.
func (t *tail) holds(seg *segment, pos int64, b []byte) bool {
	inMemory := make([]byte, len(b))
	n := t.copyOut(seg, pos, inMemory)
	return n == len(b) && bytes.Equal(inMemory, b)
}
