package segment

import (
	"math"
	"time"

	"millrace/segment/slab"
	"millrace/segment/uring"
)

// tailSlab is a slab that holds a range of a segment.
type tailSlab struct {
	slab *slab.Slab
	gen  uint32
	seg  *segment
	pos  int64 // position in the file of the slab's first byte; a multiple of 4 KiB with direct I/O
	used int   // number of bytes filled
	mem  []byte
}

func (t *tailSlab) end() int64 { return t.pos + int64(t.used) }

// tail is the sequence of slabs that hold the end of a log. Guarded by Log.mu.
//
//	slabs  [ parked | parked | ... | owned | owned | current ]
//	                                 ^ owned
//
// The pool may recycle a parked slab at any time. TryRetain detects that.
type tail struct {
	pool  *slab.Pool
	align int64 // slabs begin at multiples of this in the file
	// urgent is set for a log that the broker cannot work without. It may exceed the memory budget.
	urgent bool

	slabs   []tailSlab
	owned   int  // index of the first slab the log still holds a reference to
	current bool // the last slab accepts more bytes

	// partial is the log's last, partial block while no slab is current (direct I/O only): bytes
	// [alignDown(size), size) of the active segment.
	partial []byte

	class    slab.Class   // of the next slab
	openedAt time.Time    // when the current slab was opened
	spare    []*slab.Slab // reserved and not yet used
}

// room returns the free bytes in the current slab.
func (t *tail) room() int {
	if !t.current {
		return 0
	}
	last := &t.slabs[len(t.slabs)-1]
	return len(last.mem) - last.used
}

// fastFill is the time within which a slab must fill up for the next one to be larger.
const fastFill = time.Second

// reserve allocates the slabs for n more bytes of seg, so that write cannot fail. It returns false if the memory budget
// is used up. Urgent bytes may exceed the budget.
func (t *tail) reserve(seg *segment, n int, urgent bool) bool {
	need := n
	if t.current && t.slabs[len(t.slabs)-1].seg == seg {
		need -= t.room()
		if need <= 0 {
			return true
		}
		switch filled := time.Since(t.openedAt); {
		case t.class > slab.Small && (filled > 8*fastFill || !t.pool.LowUsage()):
			t.class--
		case t.class < slab.Large && filled < fastFill && t.pool.LowUsage():
			t.class++
		}
	} else {
		need += int(seg.size % t.align)
	}
	for _, s := range t.spare {
		need -= len(s.Bytes())
	}
	class := t.class
	for class < slab.Large && targetSlabsPerBatch*class.Bytes() < need {
		class++
	}
	for need > 0 {
		s := t.get(class, urgent)
		if s == nil {
			t.releaseSpare()
			return false
		}
		t.spare = append(t.spare, s)
		need -= len(s.Bytes())
		if len(t.spare) > maxSlabsPerBatch {
			t.releaseSpare()
			return false
		}
	}
	return true
}

// maxSlabsPerBatch limits the slabs of one batch, because each needs an iovec in a write that also covers other
// batches. The limit matters when memory is short and the pool returns smaller slabs than requested.
const maxSlabsPerBatch = uring.MaxIovecs / 2

// targetSlabsPerBatch is how many slabs a batch may span before a larger class is used. With 1, thousands of logs whose
// batches just exceeded the smallest slab used eight times as much memory as they had data.
const targetSlabsPerBatch = 4

// releaseSpare returns the reserved slabs to the pool.
func (t *tail) releaseSpare() {
	for _, s := range t.spare {
		s.Release()
	}
	t.spare = t.spare[:0]
}

func (t *tail) get(c slab.Class, urgent bool) *slab.Slab {
	if urgent || t.urgent {
		return t.pool.GetUrgent(c)
	}
	return t.pool.Get(c)
}

// write copies p to pos, which is the end of seg. The caller has called reserve.
func (t *tail) write(seg *segment, pos int64, p []byte) {
	t.pool.Filled(len(p))
	for len(p) > 0 {
		if t.current && t.slabs[len(t.slabs)-1].seg != seg {
			t.close()
		}
		if t.room() == 0 {
			t.next(seg, pos)
		}
		last := &t.slabs[len(t.slabs)-1]
		n := copy(last.mem[last.used:], p)
		last.used += n
		pos += int64(n)
		p = p[n:]
	}
}

// next makes a reserved slab the current one. The slab starts at the beginning of the block that contains pos.
func (t *tail) next(seg *segment, pos int64) {
	s := t.spare[0]
	copy(t.spare, t.spare[1:])
	t.spare = t.spare[:len(t.spare)-1]
	t.compact()
	ts := tailSlab{slab: s, gen: s.Generation(), seg: seg, pos: pos - pos%t.align, mem: s.Bytes()}
	if ts.pos < pos {
		ts.used = copy(ts.mem, t.partial)
	}
	t.partial = nil
	t.slabs = append(t.slabs, ts)
	t.current = true
	t.openedAt = time.Now()
}

// close stops appending to the current slab.
func (t *tail) close() { t.current = false }

// compact removes recycled slabs from the front of a full list, if they are at least half of it.
func (t *tail) compact() {
	if len(t.slabs) < cap(t.slabs) {
		return
	}
	dead := 0
	for dead < t.owned && t.slabs[dead].slab.Generation() != t.slabs[dead].gen {
		dead++
	}
	if dead*2 < len(t.slabs) {
		return
	}
	n := copy(t.slabs, t.slabs[dead:])
	clear(t.slabs[n:])
	t.slabs = t.slabs[:n]
	t.owned -= dead
}

// park hands the slabs that are full and completely written to the pool. The caller has updated seg.written.
func (t *tail) park() {
	for t.owned < len(t.slabs) {
		ts := &t.slabs[t.owned]
		if t.current && t.owned == len(t.slabs)-1 && t.room() > 0 {
			return
		}
		if ts.end() > ts.seg.written {
			return
		}
		if t.owned == len(t.slabs)-1 {
			t.current = false
		}
		t.pool.Park(ts.slab)
		t.owned++
	}
}

// firstFull returns the unwritten bytes in the oldest owned slab, if that slab is full and belongs to seg. Otherwise it
// returns math.MaxInt64.
func (t *tail) firstFull(seg *segment) int64 {
	if t.owned == len(t.slabs) || t.current && t.owned == len(t.slabs)-1 || t.slabs[t.owned].seg != seg {
		return math.MaxInt64
	}
	return t.slabs[t.owned].end() - seg.written
}

// releaseIdle parks the current slab if it is completely written and was opened at least idle ago. The last, partial
// block is kept for the next append.
func (t *tail) releaseIdle(idle time.Duration) {
	if !t.current || t.owned != len(t.slabs)-1 || time.Since(t.openedAt) < idle {
		return
	}
	last := &t.slabs[len(t.slabs)-1]
	if last.end() > last.seg.written {
		return
	}
	t.keepPartial()
	t.class = slab.Small
	t.current = false
	t.park()
}

// keepPartial copies the last, partial block before the current slab is parked.
func (t *tail) keepPartial() {
	last := &t.slabs[len(t.slabs)-1]
	if part := last.end() % t.align; part != 0 {
		t.partial = append([]byte(nil), last.mem[last.used-int(part):last.used]...)
	}
}

// drop releases all slabs when the log is deleted, truncated or closed. No write may be in flight.
func (t *tail) drop() {
	for i := range t.slabs {
		if i < t.owned {
			t.pool.Drop(t.slabs[i].slab, t.slabs[i].gen)
		} else {
			t.slabs[i].slab.Release()
		}
	}
	clear(t.slabs)
	t.slabs, t.owned, t.current, t.partial = t.slabs[:0], 0, false, nil
}

// find returns the index of the slab that holds position pos of seg, and takes a reference to it. If there is none, ok
// is false and until is the position of the next slab of seg that is still in memory, or seg.size.
func (t *tail) find(seg *segment, pos int64) (i int, until int64, ok bool) {
	i = t.search(seg, pos)
	if i >= 0 && pos < t.slabs[i].end() && t.slabs[i].seg == seg && t.retain(i) {
		return i, 0, true
	}
	for i++; i < len(t.slabs) && t.slabs[i].seg == seg; i++ {
		if t.retain(i) {
			t.slabs[i].slab.Release()
			if t.slabs[i].pos > pos {
				return -1, t.slabs[i].pos, false
			}
		}
	}
	return -1, seg.size, false
}

// search returns the index of the last slab that begins at or before position pos of seg, or -1.
func (t *tail) search(seg *segment, pos int64) int {
	lo, hi := 0, len(t.slabs)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		ts := &t.slabs[mid]
		if ts.seg.baseOffset < seg.baseOffset || ts.seg == seg && ts.pos <= pos {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo - 1
}

func (t *tail) retain(i int) bool {
	return t.slabs[i].slab.TryRetain(t.slabs[i].gen)
}

// copyOut copies the bytes at pos of seg to b, as far as they are in memory, and returns their number.
func (t *tail) copyOut(seg *segment, pos int64, b []byte) (n int) {
	for n < len(b) {
		i, _, ok := t.find(seg, pos+int64(n))
		if !ok {
			return n
		}
		ts := &t.slabs[i]
		n += copy(b[n:], ts.mem[pos+int64(n)-ts.pos:ts.used])
		ts.slab.Release()
	}
	return n
}
