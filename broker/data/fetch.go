package data

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/replica"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"

	"github.com/twmb/franz-go/pkg/kerr"
)

// fetchCounters are totals since start, for metrics.
type fetchCounters struct {
	requests, bytes, parked, cold atomic.Int64
}

// fetchOp is one Fetch request from begin to reply. One goroutine at a time works
// on it: the connection's loop, or a reader while it looks things up on the disk.
type fetchOp struct {
	s        *Service
	r        *server.Request
	req      wire.FetchRequest
	maxBytes int
	turn     *session // the one that the request goes on with; its next fetch begins when this one is answered
	session  *session // nil: a full fetch without session
	full     bool     // answer every partition, not only what changed
	deadline time.Time

	entries []fetchEntry
	ranges  []segment.Range
	resp    wire.FetchResponse
	parts   []server.Part
	bytes   int  // in ranges
	failed  bool // some partition has an error: answer at once
	// limited: some partition has more that waiting would not bring (cutShort): answer at once
	limited bool
	// wanting: there were no files for some partition that has more, or this fetch has its share of them
	wanting bool
	files   int // in ranges

	asked    int64      // taken of Service.fetchBudget
	wait     *fetchWait // while parked
	returned bool       // from a reader, without an answer
}

// fetchEntry is one partition of a fetch, what is asked and what was found.
type fetchEntry struct {
	key        partitionKey
	fetch      sessionPartition
	lastEpoch  int32
	err        int16
	partition  *replication.Partition
	highWater  int64
	lastStable int64
	logStart   int64
	diverging  wire.DivergingEpoch // Epoch -1: none
	quiet      bool                // nothing to tell: left out of the answer
	first, n   int                 // ranges[first : first+n]
	bytes      int
	aborted    []segment.AbortedTxn // for read_committed
}

var fetchOps = sync.Pool{New: func() any { return new(fetchOp) }}

// A partition takes some 30 bytes of a request and ten times that here. So fetches that name hundreds of them share a budget, in
// bytes of requests; those of a session name only what changes. While a fetch has a part of it, others may wait, so it waits for
// data no longer than by Kafka's default.
const (
	manyAsked     = 16 << 10
	manyMaxWaitMs = 500
)

// BeginFetch starts a Fetch request. It never blocks: what is in memory (or in the
// page cache) is answered at once, an empty answer waits for data or its time, and
// look-ups on the disk go to the readers. A fetch belongs to its connection's loop;
// called with wait, on another goroutine, it goes there first. One of many partitions
// answers false without wait.
func (s *Service) BeginFetch(r *server.Request, wait bool) bool {
	many := len(r.Body) > manyAsked
	switch {
	case many && !wait:
		return false
	case many:
		n := min(int64(len(r.Body)), s.fetchBudgetBytes)
		_ = s.fetchBudget.Acquire(context.Background(), n) // fails only with its context
		r.Conn.Post(fetchTurn{s, r, n})
	case wait:
		r.Conn.Post(fetchTurn{s, r, 0})
	default:
		s.beginFetch(r, 0)
	}
	return true
}

func (s *Service) beginFetch(r *server.Request, asked int64) {
	op := fetchOps.Get().(*fetchOp)
	op.s, op.r, op.asked = s, r, asked
	if err := wire.Guard(func() error { return op.req.Decode(r.Header.APIVersion, r.Body) }); err != nil {
		s.badRequests.Malformed(r, err)
		op.free()
		r.Fail("malformed Fetch request: " + err.Error())
		return
	}
	s.fetched.requests.Add(1)
	op.maxBytes = int(min(op.req.MaxBytes, s.metadata.Image().Config.FetchMaxBytes))
	if op.continues() {
		if x := s.sessions.use(op.req.SessionID, s.now()); x != nil && !x.enter(op) {
			if op.turn == nil {
				op.refuse(kerr.InvalidFetchSessionEpoch.Code)
			}
			return // it begins when those before it are answered
		}
	}
	op.begin(r.Arrived)
}

// begin takes the first look. What a fetch waits for data is counted from now.
func (op *fetchOp) begin(now time.Time) {
	if op.asked > 0 {
		op.req.MaxWaitMs = min(op.req.MaxWaitMs, manyMaxWaitMs)
	}
	op.deadline = now.Add(time.Duration(op.req.MaxWaitMs) * time.Millisecond)
	if code := op.openSession(); code != 0 {
		op.refuse(code)
		return
	}
	op.step(false)
}

// fetchTurn begins a fetch that waited for its turn behind other requests, or for memory.
type fetchTurn struct {
	s     *Service
	r     *server.Request
	asked int64
}

// Run is called on the connection's loop.
func (t fetchTurn) Run() {
	t.s.beginFetch(t.r, t.asked)
}

// sessionTurn begins a fetch that waited for others of its session.
type sessionTurn struct{ op *fetchOp }

// Run is called on the connection's loop.
func (t sessionTurn) Run() {
	if t.op.r.Conn.Closed() {
		t.op.abandon()
		return
	}
	t.op.begin(time.Now())
}

// step looks at every partition, then answers, parks, or asks a reader.
func (op *fetchOp) step(block bool) {
	if err := op.collect(block); err != nil {
		op.goCold()
		return
	}
	if op.satisfied() || !op.park() {
		op.finish()
	}
}

// goCold hands the fetch to the readers, which may wait for the disk.
func (op *fetchOp) goCold() {
	op.release()
	op.s.fetched.cold.Add(1)
	op.s.reads.submit(op)
}

// satisfied says whether the answer is due: enough bytes, an error, or nothing to
// wait for (KIP-74; a partition at its own limit cannot give more either).
func (op *fetchOp) satisfied() bool {
	return op.failed || op.limited || op.bytes >= op.minBytes() || op.req.MaxWaitMs <= 0 || len(op.entries) == 0 || op.r.Conn.Closed()
}

// minBytes is what the client waits for; never more than it takes.
func (op *fetchOp) minBytes() int { return min(int(op.req.MinBytes), op.maxBytes) }

// collect reads each partition in order into entries and ranges. The only error is
// segment.ErrWouldBlock; what was collected until then is released by the caller.
func (op *fetchOp) collect(block bool) error {
	op.bytes, op.files, op.failed, op.limited, op.wanting = 0, 0, false, false, false
	op.ranges = op.ranges[:0]
	for i := range op.entries {
		e := &op.entries[i]
		if err := op.read(e, block); err != nil {
			return err
		}
		op.failed = op.failed || e.err != 0 || e.diverging.Epoch >= 0
		op.bytes += e.bytes
	}
	// What this fetch has found holds files itself, until it is sent.
	op.limited = op.limited || op.wanting && op.bytes > 0
	return nil
}

// read looks at one partition.
func (op *fetchOp) read(e *fetchEntry, block bool) error {
	e.first, e.n, e.bytes, e.err = len(op.ranges), 0, 0, 0
	e.highWater, e.lastStable, e.logStart = -1, -1, -1
	e.diverging = wire.DivergingEpoch{Epoch: -1, EndOffset: -1}
	e.aborted = nil
	p, err := op.find(e)
	if err == nil {
		err = p.CheckLeaderEpoch(e.fetch.currentLeaderEpoch)
	}
	if err != nil {
		e.err, e.partition = ErrorCode(err), nil
		return nil
	}
	e.partition = p
	// The bounds are read before the data, so that a move in between is seen as one
	// (park compares).
	e.highWater, e.lastStable, e.logStart = p.HighWatermark(), p.LastStableOffset(), p.LogStartOffset()
	if op.diverged(e) {
		return nil
	}
	limit := min(int(e.fetch.maxBytes), op.maxBytes-op.bytes)
	first := op.bytes == 0
	if limit <= 0 && !first {
		if e.fetch.fetchOffset < e.logStart || e.fetch.fetchOffset > p.LogEndOffset() {
			err = segment.ErrOffsetOutOfRange
		}
	} else if op.files >= op.s.filesPerFetch && e.fetch.fetchOffset < op.bound(e) {
		op.wanting = true
		return nil
	} else {
		if replication.Isolation(op.req.Isolation) == replication.ReadCommitted {
			e.aborted, err = p.Aborted(nil, e.fetch.fetchOffset, limit, block)
		}
		if err == nil {
			op.ranges, err = p.Read(op.ranges, e.fetch.fetchOffset, limit, replication.Isolation(op.req.Isolation), first, block)
		}
	}
	switch {
	case err == nil:
	case err == segment.ErrWouldBlock:
		return err
	case segment.IsTransient(err):
		op.drop(e.first)
		op.wanting = true
		return nil
	default:
		op.drop(e.first)
		e.err = ErrorCode(err)
		e.highWater, e.lastStable, e.logStart = -1, -1, -1
		return nil
	}
	e.n = len(op.ranges) - e.first
	for _, x := range op.ranges[e.first:] {
		e.bytes += x.Len
		if x.Mem == nil {
			op.files++
		}
	}
	op.limited = op.limited || op.cutShort(e, first)
	return nil
}

// cutShort says whether waiting would bring nothing to an entry, though there is more: it reached its own limit, did not
// fit behind the others, or was read up to the end of an older segment. Kafka does not wait there either.
func (op *fetchOp) cutShort(e *fetchEntry, first bool) bool {
	switch {
	case e.bytes == 0:
		return !first && e.fetch.fetchOffset < op.bound(e)
	case e.bytes >= int(e.fetch.maxBytes):
		return true
	}
	return e.bytes < op.minBytes() && e.partition.Log().HasMoreAfter(e.fetch.fetchOffset, op.bound(e))
}

// bound is the offset that this reader may not reach in the partition of an entry.
func (op *fetchOp) bound(e *fetchEntry) int64 {
	if replication.Isolation(op.req.Isolation) == replication.ReadCommitted {
		return e.lastStable
	}
	return e.highWater
}

// find resolves the partition of an entry: by id from version 13 on.
func (op *fetchOp) find(e *fetchEntry) (*replication.Partition, error) {
	if op.req.ReplicaID >= 0 { // no followers: nobody may read as one
		return nil, kerr.NotLeaderForPartition
	}
	var t *replica.Topic
	if op.r.Header.APIVersion >= 13 {
		if t = op.s.replicas.TopicByID(e.key.id); t == nil {
			return nil, kerr.UnknownTopicID
		}
	} else if t = op.s.replicas.Topic([]byte(e.key.name)); t == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	return t.Lookup(e.key.index)
}

// diverged says whether the reader's last epoch ended before its offset: it then
// holds records this log does not (KIP-595).
func (op *fetchOp) diverged(e *fetchEntry) bool {
	if e.lastEpoch < 0 {
		return false
	}
	epoch, end := endOfEpoch(e.partition, e.lastEpoch)
	if epoch < 0 { // an epoch this log never had: where the two part cannot be said
		e.err = kerr.OffsetOutOfRange.Code
		e.highWater, e.lastStable, e.logStart = -1, -1, -1
		return true
	}
	if epoch == e.lastEpoch && end >= e.fetch.fetchOffset {
		return false
	}
	e.diverging = wire.DivergingEpoch{Epoch: epoch, EndOffset: end}
	return true
}

// drop releases the ranges from index first on.
func (op *fetchOp) drop(first int) {
	for i := first; i < len(op.ranges); i++ {
		if x := op.ranges[i].Ref; x != nil {
			x.Release()
		}
		op.ranges[i] = segment.Range{}
	}
	op.ranges = op.ranges[:first]
}

// release gives back everything collected, before another look.
func (op *fetchOp) release() { op.drop(0) }

func (op *fetchOp) free() {
	if op.turn != nil {
		op.turn.leave()
	}
	if op.asked > 0 {
		op.s.fetchBudget.Release(op.asked)
		*op = fetchOp{} // nobody else needs so much memory
		return
	}
	clear(op.entries)
	clear(op.parts)
	clear(op.ranges)
	op.entries, op.ranges, op.parts = op.entries[:0], op.ranges[:0], op.parts[:0]
	op.s, op.r, op.turn, op.session, op.wait = nil, nil, nil, nil, nil
	op.resp.B = nil
	op.full, op.returned = false, false
	fetchOps.Put(op)
}
