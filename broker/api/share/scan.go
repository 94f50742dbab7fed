package share

import (
	"context"
	"runtime"
	"time"

	"millrace/broker/api/share/window"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/segment"
)

const (
	// maxScanWork is the number of bytes that a fetch reads and decodes in one turn. If it has found nothing by then, it
	// looks at its other partitions and its deadline before it goes on.
	maxScanWork = 16 << 20
	// maxScanResponseBytes is the size at which the records of a partition, which are copied, get no more.
	maxScanResponseBytes = 4 << 20
	// The reads of a turn double within these bounds, because it is unknown how far the wanted records lie apart.
	minScanReadBytes, maxScanReadBytes = 128 << 10, 1 << 20
)

// newScanSlots returns the limit on the scans in progress, each of which has a copy of what it has read.
func newScanSlots() *fair.Semaphore {
	perUser := int64(max(8, 2*runtime.GOMAXPROCS(0)))
	return fair.NewSemaphore(4*perUser, perUser)
}

// awaitScanSlot reports whether f has taken one of Service.scans before its response was due.
func (f *fetch) awaitScanSlot() bool {
	if f.s.scans.TryAcquire(f.client.User(), 1) {
		return true
	}
	limit := maxTurnWait
	if f.bytes == 0 {
		limit = max(limit, time.Until(f.deadline))
	}
	ctx, cancel := context.WithTimeout(f.client.Context(), limit)
	defer cancel()
	return f.s.scans.Acquire(ctx, f.client.User(), 1) == nil
}

// pass reads and decodes records for one round of a share partition, for a fetch or a sweep.
type pass struct {
	*scanner
	p     *partition
	round window.Round    // guarded by partition.mu
	ended <-chan struct{} // closed with the session, if there is one
}

// count adds a pass that has ended to the metrics.
func (s *pass) count() {
	c := &s.p.s.counters
	c.decoded.Add(s.Decoded)
	c.filtered.Add(s.round.Filtered)
	c.pastTTL.Add(s.round.Expired)
}

// scan is one turn of a fetch in a partition whose records must be decoded.
type scan struct {
	pass
	f         *fetch
	readBytes int
	charged   int  // bytes of Options.Copies
	full      bool // the response has no room for the next record
}

// acquireByScan is acquire for a plan that needs the records, and for a fetch without a session. The caller
// must have the turn.
func (p *partition) acquireByScan(f *fetch, w *watch, plan readPlan) (got records, err error) {
	if p.s.opts.Copies.Room(f.r.Conn) <= 0 {
		f.want.Withheld = true // until the client has read its earlier responses
		return records{}, nil
	}
	if !f.awaitScanSlot() {
		return records{}, nil
	}
	defer p.s.scans.Release(f.client.User(), 1)
	s := scan{pass: pass{scanner: newScanner(&f.slot, p.replica, plan), p: p, ended: f.session.done}, f: f, readBytes: minScanReadBytes}
	s.response.unpacked = f.session.sessionless
	p.mu.Lock()
	s.round = p.windows.Begin(p.bound())
	p.mu.Unlock()
	exact := f.want.Exact
	f.want.Exact = true // batches are rebuilt, so nothing is gained by acquiring one to its end
	readable, err := s.run()
	f.want.Exact = exact
	p.mu.Lock()
	s.round.End()
	if p.phase != closed {
		p.startPendingWork()
	}
	p.mu.Unlock()

	s.count()
	if s.round.Mixed {
		p.s.counters.mixedResponses.Add(1)
	}
	got.deliveries = s.round.Deliveries
	got.ranges, got.bytes = s.finish()
	switch {
	case got.bytes > 0:
		return got, nil // the next fetch meets the error again
	case !readable:
		p.position(w, true)
	case !f.want.Withheld && f.bytes == 0:
		f.waiter.signal()
	}
	return got, err
}

// run acquires records until the fetch or the round is complete. It reports false if the log could not be read.
func (s *scan) run() (readable bool, err error) {
	f := s.f
	for !f.want.Done() && !f.want.Withheld && !s.full && s.Work < maxScanWork && s.Bytes() < maxScanResponseBytes {
		var offset int64
		ok, freed := false, false
		s.locked(func() {
			offset, ok = s.round.Next()
			ok = ok && !s.p.waitsForVerdict(offset)
			freed = s.round.Freed()
		})
		if !ok {
			break
		}
		if !s.Has(offset) {
			if freed { // the next one may be far away
				s.readBytes = chunkBytes
			}
			if err := s.read(offset, s.readBytes); err != nil || !s.Has(offset) {
				return false, err
			}
			s.readBytes = min(2*s.readBytes, maxScanReadBytes)
		}
		budget := s.p.s.opts.Copies.Room(f.r.Conn)
		room := min(f.maxBytes-f.bytes-s.Bytes(), budget)
		if budget <= 0 || f.bytes+s.Bytes() > 0 && s.BatchBytes(offset) > room { // the first batch of a response may exceed the limit
			break
		}
		if err := s.offer(offset, room); err != nil {
			return false, err
		}
	}
	return true, nil
}

// charge sets the scan's part of the budget for copies.
func (s *scan) charge(bytes int) {
	s.p.s.opts.Copies.Add(s.f.r.Conn, bytes-s.charged)
	s.charged = bytes
}

// finish returns the copied batches. They count against the budgets for copies and for responses until they are released.
func (s *scan) finish() ([]segment.Range, int) {
	batches, free := s.Finish()
	s.charge(len(batches))
	if len(batches) == 0 {
		return nil, 0
	}
	copies, conn := s.p.s.opts.Copies, s.f.r.Conn
	release := server.ReleaseFunc(func() {
		free()
		copies.Add(conn, -len(batches))
	})
	return []segment.Range{{Mem: batches, Len: len(batches), Ref: release}}, len(batches)
}

// locked calls do under the partition's lock, unless what the pass has read is out of date. The end of a session releases
// only the locks taken before it.
func (s *pass) locked(do func()) {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	s.p.configure()
	if s.p.phase == active && s.p.plan == s.plan && !wait.IsClosed(s.ended) {
		do()
	}
}

func (s *pass) read(offset int64, maxBytes int) error {
	block := !s.p.replica.Log().Dir().Stalled()
	ranges, aborted, err := s.p.readRanges(offset, maxBytes, s.plan.isolation, block)
	if err == nil {
		err = s.Load(offset, ranges, aborted, block)
	}
	segment.Trim(ranges, 0, 0)
	return lastingError(err)
}

// offer decodes one chunk and takes the records that the fetch acquires of it.
func (s *scan) offer(offset int64, maxBytes int) error {
	var acquired []window.Delivery
	s.charge(s.Bytes() + s.BatchBytes(offset)) // in advance, because Decode may wait
	nowMs := s.p.s.opts.Now().UnixMilli()
	chunk, err := s.Decode(offset, nowMs, maxBytes)
	switch awaited := s.judge.Awaited(); {
	case err != nil:
	case chunk.First <= chunk.Last:
		acquired = s.acquire(chunk, nowMs, maxBytes)
	case awaited != nil:
		s.locked(func() { s.p.awaitVerdict(offset, awaited) })
		s.f.awaitsVerdict = true
	}
	s.Take(acquired)
	s.charge(s.Bytes())
	return err
}

// acquire offers a chunk that was decoded at nowMs to the round. The size of the stored batches does not bound an unpacked
// response, so such a response acquires only as many records as are sure to fit into maxBytes.
func (s *scan) acquire(chunk window.Range, nowMs int64, maxBytes int) (acquired []window.Delivery) {
	want := &s.f.want
	if s.response.unpacked {
		fitting := s.Fitting(maxBytes)
		if s.f.bytes+s.Bytes() == 0 {
			fitting = max(fitting, 1)
		}
		defer func(asked int64) { s.full, want.MaxRecords = want.Done(), asked }(want.MaxRecords)
		want.MaxRecords = want.Records + min(want.MaxRecords-want.Records, fitting)
	}
	if !want.Done() {
		s.locked(func() {
			now := time.Now()
			acquired = s.round.Offer(want, chunk, now)
			s.chunk.ttlEnds.apply(s.p.windows, want.Owner, acquired, now.UnixMilli()-nowMs)
		})
	}
	return acquired
}
