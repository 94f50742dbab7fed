package data

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/node/replica"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
)

// fetchCounters are totals since startup.
type fetchCounters struct {
	requests, bytes, cold atomic.Int64
}

// fetchOp is one Fetch request in progress. Only one goroutine works on it at a time: the connection's event loop, or
// the goroutine of a cold read.
type fetchOp struct {
	s        *Service
	r        *server.Request
	req      wire.FetchRequest
	maxBytes int
	serving  *session // the session that this request opens or continues; its next fetch starts when this one is answered
	session  *session // nil for a fetch without a session
	full     bool     // the response lists every partition, not only those that changed
	deadline time.Time
	budget   int64     // bytes taken from Service.fetchBudget
	holder   fair.User // the user to whom budget and cold-read slots are charged

	*fetchSet // points to serving.partitions or to own
	own       fetchSet
	ranges    []segment.Range
	resp      wire.FetchResponse
	parts     []server.Part
	collected
	nearby nearbyReplicas
	progress
}

// progress is what a fetch remembers from one pass over its partitions to the next. It is zero when a fetch begins.
type progress struct {
	start        int // the entry that is read first
	hiding       hiding
	roleChanged  bool         // a partition has changed its role since it was first read, so the response is due
	waitExtended bool         // the fetch waits for its first byte longer than the client has asked; see tierWaitMs
	wait         *fetchWait   // not nil while the fetch is parked
	wasCold      bool         // a cold read has already returned the fetch to its event loop
	skippedDir   *segment.Dir // the log dir for which the current cold read got no slot
}

// collected summarizes one pass over the partitions of a fetch.
type collected struct {
	bytes      int  // the total size of fetchOp.ranges
	files      int  // how many of those ranges are read from files
	failed     bool // a partition has an error or refers the client to another replica, so the response is due
	limited    bool // a partition has more data that waiting would not add (see cutShort), so the response is due
	awaitsTier bool // a partition has records that are being loaded from the remote store, which will wake the fetch
	outOfFiles bool // a partition was skipped for lack of file descriptors, or because the fetch has used its share

	scanned scanned
	verdict topicVerdict // for the topic that was authorized last
}

// fetchEntry is one partition of a fetchSet.
type fetchEntry struct {
	set       *fetchSet
	key       partitionKey
	fetch     fetchPosition
	sent      sentState
	order     uint64 // an incremental fetch reads the lowest first
	trigger   replication.Trigger
	role      replicaRole // of the partition, when it was last read
	hasRole   bool        // role is set, and a change of it ends the current fetch
	active    bool        // in set.entries
	changed   bool        // in set.changed; guarded by set.mu
	forgotten bool
	fetchResult
	search search
}

// fetchPosition is what the client has last requested of a partition.
type fetchPosition struct {
	fetchOffset        int64
	maxBytes           int32
	currentLeaderEpoch int32
	lastFetchedEpoch   int32
}

// fetchResult is what the last read of a partition has found. It is zero between fetches, so a session keeps no deleted partition in memory.
type fetchResult struct {
	partition      *replication.Partition
	seenChanges    uint64 // partition.Changes before the read
	err            int16
	preferred      int32 // the replica that the client should read from instead, or -1
	highWatermark  int64
	lastStable     int64
	logStart       int64
	diverging      wire.DivergingEpoch // Epoch is -1 if the logs do not diverge
	omitted        bool                // unchanged, and left out of an incremental response
	awaitsFollower bool                // a nearby follower may become preferred, which fires no trigger
	first, n       int                 // the entry's data is ranges[first : first+n]
	bytes          int
	aborted        []segment.AbortedTxn // only for read_committed
}

// emptyResult is the result before a read has found anything.
var emptyResult = fetchResult{
	preferred: -1, highWatermark: -1, lastStable: -1, logStart: -1, diverging: wire.DivergingEpoch{Epoch: -1, EndOffset: -1},
}

// forgetResult ends the entry's part in a fetch.
func (e *fetchEntry) forgetResult() {
	e.fetch.fetchOffset -= e.search.skippedBy
	e.fetchResult, e.search = fetchResult{}, search{}
}

// replicaRole is the role of a replica in one leader epoch.
type replicaRole struct {
	role  replication.Role
	epoch int32
}

func roleOf(p *replication.Partition) replicaRole { return replicaRole{p.Role(), p.LeaderEpoch()} }

// endsFetch reports whether the entry's result is final, whatever data arrives.
func (e *fetchEntry) endsFetch() bool {
	return e.err != 0 || e.diverging.Epoch >= 0 || e.preferred >= 0
}

var fetchOps = sync.Pool{New: func() any { return new(fetchOp) }}

// A partition takes about 30 bytes in a request and ten times as much in a fetchOp. Requests larger than
// largeFetchBytes therefore share a budget. (Incremental fetches stay small, because they name only what changed.)
// Because other fetches may be waiting for that budget, a large fetch waits for data no longer than Kafka's default
// fetch.max.wait.ms, and much less if some are waiting already.
const (
	largeFetchBytes         = 16 << 10
	largeFetchMaxWaitMs     = 500
	contendedFetchMaxWaitMs = 50
	// partitionRequestBytes is the size of a partition in a request from version compactFetchSince on. In earlier versions
	// it may be half of that.
	partitionRequestBytes = 33
	compactFetchSince     = 12
)

// BeginFetch starts a Fetch request. Data in memory or in the page cache is returned at once. A fetch that finds too
// little data is parked until more arrives or its time is up, and one that needs the disk becomes a cold read.
//
// With wait set to false, BeginFetch runs on the connection's event loop and returns false for a large fetch, which has
// to wait for the fetch budget. With wait set to true it runs on another goroutine, and hands the fetch back to the
// event loop.
func (s *Service) BeginFetch(r *server.Request, wait bool) bool {
	large := len(r.Body) > largeFetchBytes
	switch {
	case large && !wait:
		return false
	case large:
		s.beginLargeFetch(r)
	case wait:
		r.Conn.Post(server.TaskFunc(func() { s.beginFetch(r, 0) }))
	default:
		s.beginFetch(r, 0)
	}
	return true
}

// beginLargeFetch waits for the fetch budget, and then hands the fetch to its event loop.
func (s *Service) beginLargeFetch(r *server.Request) {
	n := int64(len(r.Body))
	if r.Header.APIVersion < compactFetchSince {
		n *= 2
	}
	n = min(n, s.fetchBudgetShare)
	err := s.fetchBudget.Acquire(r.Conn.Context(), r.Conn.User(), n)
	if err != nil {
		r.Fail("the client has gone")
		return
	}
	r.Conn.Post(server.TaskFunc(func() { s.beginFetch(r, n) }))
}

func (s *Service) beginFetch(r *server.Request, budget int64) {
	op := fetchOps.Get().(*fetchOp)
	op.s, op.r = s, r
	op.budget, op.holder = budget, r.Conn.User()
	if err := wire.Guard(op.decode); err != nil {
		s.opts.BadRequests.Malformed(r, err)
		if _, overLimit := errors.AsType[*wire.LimitError](err); overLimit && r.Header.APIVersion >= 7 {
			op.refuse(kerr.InvalidRequest.Code) // earlier versions have no error code at the top level
			return
		}
		op.free()
		r.Fail("malformed Fetch request: " + err.Error())
		return
	}
	s.fetched.requests.Add(1)
	op.maxBytes = min(int(min(op.req.MaxBytes, s.opts.Metadata.Image().Config.FetchMaxBytes)), r.MaxRecordBytes())
	if op.continues() {
		if x := s.sessions.use(op.sessionOwner(), op.req.SessionID, s.opts.Now()); x != nil && !x.enter(op) {
			if op.serving == nil {
				op.refuse(kerr.InvalidFetchSessionEpoch.Code)
			} else {
				r.Enter(server.PhaseIdle) // the earlier fetches may be long polls
			}
			return // the fetch starts when the earlier fetches of its session are answered
		}
	}
	op.begin(r.Arrived)
}

// decode decodes the request. It refuses a large fetch that names more partitions than fit in one user's share of the fetch
// budget. A node with this budget cannot have that many partitions.
func (op *fetchOp) decode() error {
	err := op.req.Decode(op.r.Header.APIVersion, op.r.Body)
	if most := int(op.s.fetchBudgetShare / partitionRequestBytes); err == nil && op.budget > 0 && op.requestedPartitions() > most {
		return &wire.LimitError{Limit: wire.ItemsLimit, Max: most}
	}
	return err
}

// begin reads the partitions for the first time. The wait for data is counted from now.
func (op *fetchOp) begin(now time.Time) {
	if op.budget > 0 {
		op.req.MaxWaitMs = min(op.req.MaxWaitMs, op.s.largeFetchMaxWaitMs())
	}
	op.deadline = now.Add(op.r.MaxWait(time.Duration(op.req.MaxWaitMs) * time.Millisecond))
	if code := op.openSession(); code != 0 {
		op.refuse(code)
		return
	}
	op.chooseStart()
	op.findNearbyBrokers()
	op.releaseRequest()
	op.step()
}

func (s *Service) largeFetchMaxWaitMs() int32 {
	_, waiting := s.fetchBudget.Usage()
	if waiting > 0 {
		return contendedFetchMaxWaitMs
	}
	return largeFetchMaxWaitMs
}

// releaseRequest gives back the frame, and the part of the fetch budget that the entries do not need, for example because the
// request repeats partitions. From here on the fetch uses only its entries and the numbers in req.
func (op *fetchOp) releaseRequest() {
	switch {
	case op.budget > 0:
		needed := min(int64(len(op.entries)+1)*partitionRequestBytes, op.budget)
		op.s.fetchBudget.Release(op.holder, op.budget-needed)
		op.budget = needed
		op.req.Topics, op.req.Forgotten, op.req.RackID = nil, nil, nil
		op.own.byKey = nil
		op.r.Hold(int(needed))
	case op.session != nil: // the session cache bounds its entries
		op.r.Hold(0)
	default:
		op.r.Hold(len(op.entries) * int(unsafe.Sizeof(fetchEntry{})))
	}
}

// resumeSession starts a fetch that has waited for earlier fetches of its session.
func (op *fetchOp) resumeSession() {
	if op.r.Conn.Closed() {
		op.abandon()
		return
	}
	op.r.Enter(server.PhaseQueue)
	op.begin(time.Now())
}

// step reads the active entries and then responds, parks, or starts a cold read.
func (op *fetchOp) step() {
	if err := op.collect(false); err != nil {
		op.startColdRead()
		return
	}
	if op.satisfied() || !op.park() {
		op.finish()
	}
}

// satisfied reports whether the response is due: there are enough bytes, there is an error, or waiting would not help
// (KIP-74).
func (op *fetchOp) satisfied() bool {
	mayNotWait := op.req.MaxWaitMs <= 0 && !op.waitExtended
	hasNoPartitions := op.full && len(op.entries) == 0
	return op.failed || op.limited || op.roleChanged || op.bytes >= op.minBytes() || mayNotWait || hasNoPartitions || op.r.Conn.Closed()
}

// minBytes returns the number of bytes to wait for, which never exceeds the size limit of the response.
func (op *fetchOp) minBytes() int {
	if op.waitExtended {
		return min(1, op.maxBytes)
	}
	return min(int(op.req.MinBytes), op.maxBytes)
}

// tierWaitMs is how long a fetch waits for tiered storage, or for a schema that a view's filter needs, although it has asked for
// less. It is like Kafka's remote.fetch.max.wait.ms. Some clients take an empty response for the end of the partition.
const tierWaitMs = 500

// collect reads the active entries, from start on, into ranges. The only possible error is
// segment.ErrWouldBlock, after which the caller must release the ranges.
func (op *fetchOp) collect(block bool) error {
	op.refresh()
	op.collected = collected{}
	op.ranges = op.ranges[:0]
	for i := range op.entries {
		e := op.entryAt(i)
		if err := op.read(e, block); err != nil {
			return err
		}
		op.failed = op.failed || e.endsFetch()
		op.bytes += e.bytes
	}
	// Waiting for descriptors is pointless if this fetch holds some itself: they are released when the response is
	// sent.
	if op.outOfFiles && op.bytes > 0 {
		op.limited = true
	}
	awaitsLoad := op.awaitsTier || op.scanned.awaitsVerdict
	if op.bytes == 0 && awaitsLoad {
		op.extendWait()
	}
	return nil
}

// extendWait gives a fetch that has asked for less than tierWaitMs that much more time, unless its wait is over already.
func (op *fetchOp) extendWait() {
	if !op.waitExtended && op.req.MaxWaitMs < tierWaitMs && !op.deadline.IsZero() {
		op.deadline = op.deadline.Add(op.r.MaxWait(tierWaitMs * time.Millisecond))
		op.waitExtended = true
	}
}

// The reasons for which a read finds no records now, but may find some when it is repeated.
var (
	errAwaitsTier = errors.New("the records are being loaded from the remote store")
	errOutOfFiles = errors.New("no file descriptor is available for the records")
)

// read replaces the result of an entry. The only possible error is segment.ErrWouldBlock. Any other error is for the client, and
// becomes the entry's error code.
func (op *fetchOp) read(e *fetchEntry, block bool) error {
	e.fetchResult = emptyResult
	e.search.end = endNotHidden
	op.hiding.entry = entryHiding{}
	e.first = len(op.ranges)
	err := op.readPartition(e, block)
	if err == nil || err == segment.ErrWouldBlock {
		return err
	}
	op.drop(e.first)
	switch err {
	case errAwaitsTier:
		op.awaitsTier = true
	case errOutOfFiles:
		op.outOfFiles = true
	default:
		e.err = ErrorCode(err)
		e.highWatermark, e.lastStable, e.logStart = -1, -1, -1
	}
	return nil
}

// readPartition checks the client's position in the partition, and reads the records there if this replica should serve them.
func (op *fetchOp) readPartition(e *fetchEntry, block bool) error {
	if err := op.find(e); err != nil {
		e.partition = nil
		return err
	}
	offsets := e.partition.Offsets()
	if err := cmp.Or(e.checkFollowerOffset(offsets), e.checkLeaderOffset(offsets)); err != nil {
		return err
	}
	e.highWatermark, e.lastStable, e.logStart = offsets.HighWatermark, offsets.LastStable, offsets.LogStart
	if err := e.checkDivergence(); err != nil || e.diverging.Epoch >= 0 {
		return err
	}
	if e.preferred = op.preferredReplica(e, offsets); e.preferred >= 0 {
		return nil
	}
	op.skipDeleted(e)
	return op.readRecords(e, offsets.LogEnd, block)
}

// readRecords adds as many of the entry's records to the response as fit.
func (op *fetchOp) readRecords(e *fetchEntry, logEnd int64, block bool) (err error) {
	limit := min(int(e.fetch.maxBytes), op.maxBytes-op.bytes)
	first := op.bytes == 0
	hasRoom := limit > 0 || first // the first batch of a response may exceed the limits (KIP-74)
	outOfRange := e.fetch.fetchOffset < e.logStart || e.fetch.fetchOffset > logEnd
	switch {
	case !hasRoom && outOfRange:
		err = segment.ErrOffsetOutOfRange
	case !hasRoom:
	case op.files >= op.s.filesPerFetch && e.fetch.fetchOffset < op.bound(e):
		return errOutOfFiles
	default:
		err = op.readLog(e, limit, first, block)
	}
	switch {
	case err == nil:
		op.countRanges(e)
		op.limited = op.limited || op.cutShort(e, first)
	case err == segment.ErrWouldBlock:
	case err == replication.ErrTierBusy || errors.Is(err, replication.ErrTierFailed):
		return errAwaitsTier
	case op.wasDeletedDuringRead(e, err):
		op.drop(e.first)
		return op.read(e, block)
	case segment.IsTransient(err):
		return errOutOfFiles
	}
	return err
}

// countRanges makes the ranges from e.first on the entry's data.
func (op *fetchOp) countRanges(e *fetchEntry) {
	e.n = len(op.ranges) - e.first
	for _, x := range op.ranges[e.first:] {
		e.bytes += x.Len
		if x.Mem == nil {
			op.files++
		}
	}
}

// cutShort reports whether the partition has more data that waiting would not add to the response: the entry reached
// its own size limit, did not fit after the other entries, or ended with an older segment. Kafka does not wait in these
// cases either.
func (op *fetchOp) cutShort(e *fetchEntry, first bool) bool {
	switch {
	case e.bytes == 0:
		return !first && e.fetch.fetchOffset < op.bound(e)
	case e.bytes >= int(e.fetch.maxBytes), e.fetch.fetchOffset < e.partition.Log().LogStartOffset():
		return true
	}
	return e.bytes < op.minBytes() && e.partition.Log().HasMoreAfter(e.fetch.fetchOffset, op.bound(e))
}

// bound returns the first offset of the entry's partition that this consumer may not see.
func (op *fetchOp) bound(e *fetchEntry) int64 {
	if replication.Isolation(op.req.Isolation) == replication.ReadCommitted {
		return e.lastStable
	}
	return e.highWatermark
}

// find sets the partition of an entry and its role, and checks that the replica may serve the request.
func (op *fetchOp) find(e *fetchEntry) error {
	if err := op.authorize(e.key); err != nil {
		return err
	}
	p, err := op.lookup(e)
	if err != nil {
		return err
	}
	e.seenChanges = p.Changes()
	role := roleOf(p)
	if e.hasRole && role != e.role {
		op.roleChanged = true
	}
	e.partition = p
	e.role, e.hasRole = role, true
	switch {
	case op.req.ReplicaID == debuggingReplica:
		return p.CheckInspection(e.fetch.currentLeaderEpoch)
	case op.r.Header.APIVersion >= followerReadSince && op.req.ReplicaID != wire.MirrorReplica:
		return p.CheckFollowerRead(e.fetch.currentLeaderEpoch)
	}
	return p.CheckLeaderEpoch(e.fetch.currentLeaderEpoch)
}

// lookup returns the partition of an entry, by topic ID from version 13 on and by name before.
func (op *fetchOp) lookup(e *fetchEntry) (*replication.Partition, error) {
	if op.req.ReplicaID >= 0 { // followers do not use Fetch, but package replication/stream
		return nil, kerr.NotLeaderForPartition
	}
	var t *replica.Topic
	if op.r.Header.APIVersion >= 13 {
		if t = op.s.opts.Replicas.TopicByID(e.key.id); t == nil {
			return nil, kerr.UnknownTopicID
		}
	} else if t = op.s.opts.Replicas.Topic([]byte(e.key.name)); t == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	if t.Config().FiltersFetches {
		return op.lookupHiding(t, e.key.index)
	}
	return t.Lookup(e.key.index)
}

// checkDivergence sets e.diverging if the client's last fetched epoch ended before its fetch offset. The client then has records
// that this log does not have (KIP-595).
func (e *fetchEntry) checkDivergence() error {
	if e.fetch.lastFetchedEpoch < 0 {
		return nil
	}
	epoch, end := endOfEpoch(e.partition, e.fetch.lastFetchedEpoch)
	if epoch < 0 { // the log never had this epoch, so the point of divergence is unknown
		return kerr.OffsetOutOfRange
	}
	if epoch != e.fetch.lastFetchedEpoch || end < e.fetch.fetchOffset {
		e.diverging = wire.DivergingEpoch{Epoch: epoch, EndOffset: end}
	}
	return nil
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

// release releases all ranges.
func (op *fetchOp) release() { op.drop(0) }

func (op *fetchOp) free() {
	op.leaveSession()
	op.own.reset()
	if op.budget > 0 {
		op.s.fetchBudget.Release(op.holder, op.budget)
		*op = fetchOp{} // not pooled: ordinary fetches do not need such large buffers
		return
	}
	clear(op.parts)
	clear(op.ranges)
	op.ranges, op.parts = op.ranges[:0], op.parts[:0]
	op.s, op.r = nil, nil
	op.resp.B = nil
	op.session = nil
	op.full = false
	op.progress = progress{}
	fetchOps.Put(op)
}
