package data

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
)

// A Fetch request (fetchOp) is served in passes. A pass reads the partitions of the fetch once. The fetch makes passes until
// its response is due (satisfied) or its deadline has passed.
//
// Each partition of the fetch is an entry (fetchEntry). A pass reads only the active entries, which are those that may have
// something to report. The others are idle (fetchset.go).
//
// The functions run in this order, and each calls those that are indented below it:
//
//	BeginFetch                 lets a large request wait for memory (the fetch budget)
//	  beginFetch               decodes the request; an incremental fetch may then wait for its session
//	    begin                  sets up the entries and the deadline
//	      step                 makes a pass, and decides what follows
//	        collect            is the pass
//	          read             reads one entry, and turns a failure into the entry's error code (fetchread.go)
//	            readPartition  checks the replica and the client's position
//	              readRecords  reads as many records as fit in the response
//
// The functions of a pass return only errors. They leave their results in three places, which each pass overwrites:
//   - fetchOp.ranges has references to the records of all entries.
//   - fetchEntry.fetchResult has one entry's offsets, its error code, and its part of fetchOp.ranges.
//   - fetchOp.collected has the totals and flags from which satisfied decides whether the response is due.
//
// After a pass, step does one of three things:
//   - It responds, if the fetch is satisfied (fetchreply.go).
//   - It parks the fetch until a partition changes or the deadline passes, and another pass follows (fetchwait.go).
//   - It starts a cold read, if the pass would have had to wait, usually for the disk. A cold read repeats the pass on a
//     goroutine of its own (fetchcold.go).
//
// Several functions below have a parameter named block, which is true only in a cold read. Otherwise they run on an event
// loop, and return segment.ErrWouldBlock instead of waiting.
//
// Two kinds of topics hide some of their records from consumers, so a fetch must search them for the visible ones
// (fetchvisible.go). A view shows the records of another topic that pass a filter. A queue is a topic that deletes the
// records that its groups have consumed.

// fetchCounters are totals since startup.
type fetchCounters struct {
	requests, bytes, coldReads atomic.Int64
}

// fetchOp is one Fetch request in progress. Only one goroutine works on it at a time: the connection's event loop, or
// the goroutine of a cold read.
type fetchOp struct {
	s           *Service
	r           *server.Request
	req         wire.FetchRequest
	maxBytes    int       // the limit on the records in the response
	isFullFetch bool      // the response lists every partition, not only those that changed
	deadline    time.Time // the end of the wait for data; set to zero when the wait is over
	budgetBytes int64     // bytes taken from Service.fetchBudget; 0 unless the request exceeds largeFetchBytes
	chargedUser fair.User // the user to whom budget and cold-read slots are charged

	// serving is the fetch session (KIP-227) that this fetch occupies or waits for, or nil. A session serves one fetch at a time.
	serving *session
	// session equals serving if the session outlives this fetch. It is nil if there is no session, or if this fetch closes it.
	session *session

	*fetchSet                 // points to serving.partitions or to ownSet
	ownSet    fetchSet        // the partitions of a fetch without a session
	ranges    []segment.Range // the records that the current pass has found, in memory or in files
	resp      wire.FetchResponse
	parts     []server.Part
	collected
	nearby nearbyReplicas // for referring the client to a follower in its rack (KIP-392)
	progress
}

// progress is what a fetch remembers from one pass over its partitions to the next. It is zero when a fetch begins.
type progress struct {
	startIndex   int          // the index in entries of the entry that is read first
	hiding       fetchHiding  // for topics in which consumers may not see every record (fetchvisible.go)
	roleChanged  bool         // a replica's role or leader epoch has changed since it was first read, so the response is due
	waitExtended bool         // the fetch waits for its first byte longer than the client has asked; see tierWaitMs
	wait         *fetchWait   // not nil while the fetch is parked
	wasCold      bool         // a cold read has already returned the fetch to its event loop
	skippedDir   *segment.Dir // the log dir that the current cold read skips, because it got no cold-read slot there
}

// collected summarizes one pass over the partitions of a fetch.
type collected struct {
	bytes          int  // the total size of fetchOp.ranges
	fileRanges     int  // how many of those ranges are read from files
	hasFinalResult bool // a partition has an error or refers the client to another replica, so the response is due
	hasMoreData    bool // a partition has more data that waiting would not add (see cutShort), so the response is due
	awaitsTier     bool // a partition has records that are being loaded from the remote store, which will wake the fetch
	outOfFiles     bool // a partition was skipped because the process or this fetch may open no more files

	scanned passScan     // summarizes the search for visible records in topics that hide some
	verdict topicVerdict // the cached result of the latest topic authorization
}

// fetchEntry is one partition of a fetchSet.
type fetchEntry struct {
	set       *fetchSet
	key       partitionKey
	fetch     fetchPosition
	lastSent  sentState           // what the session's responses have last said about the partition
	readOrder uint64              // an incremental fetch reads the lowest first
	trigger   replication.Trigger // fires once when the partition changes, which activates the entry
	role      replicaRole         // the local replica's role when the partition was last read
	hasRole   bool                // role is valid; a read that finds another role then ends the fetch
	active    bool                // in set.entries
	changed   bool                // in set.changed; guarded by set.mu
	forgotten bool                // the client has removed the partition from its session
	fetchResult
	search search // the progress of the search for visible records
}

// fetchPosition is what the client has last requested of a partition.
type fetchPosition struct {
	fetchOffset        int64
	maxBytes           int32
	currentLeaderEpoch int32
	lastFetchedEpoch   int32
}

// fetchResult is what the last read of a partition has found. It is zero between fetches, so a session keeps no deleted
// partition in memory.
type fetchResult struct {
	partition              *replication.Partition
	seenChanges            uint64 // partition.Changes before the read
	errorCode              int16
	preferred              int32 // the replica that the client should read from instead, or -1
	highWatermark          int64
	lastStable             int64
	logStart               int64
	diverging              wire.DivergingEpoch // Epoch is -1 if the logs do not diverge
	omitted                bool                // unchanged, and left out of an incremental response
	awaitsFollower         bool                // a nearby follower may become preferred, so the entry must stay active
	firstRange, rangeCount int                 // the entry's records are rangeCount ranges of fetchOp.ranges, from index firstRange
	bytes                  int
	aborted                []segment.AbortedTxn // only for read_committed
}

// emptyResult is the result before a read has found anything.
var emptyResult = fetchResult{
	preferred: -1, highWatermark: -1, lastStable: -1, logStart: -1, diverging: wire.DivergingEpoch{Epoch: -1, EndOffset: -1},
}

// forgetResult clears what a fetch has stored in the entry. The fetch may have raised the fetch offset past deleted records
// (skipDeleted), so forgetResult also restores the offset that the client has requested.
func (e *fetchEntry) forgetResult() {
	e.fetch.fetchOffset -= e.search.skippedOffsets
	e.fetchResult, e.search = fetchResult{}, search{}
}

// replicaRole is the role of a replica in one leader epoch.
type replicaRole struct {
	role  replication.Role
	epoch int32
}

func roleOf(p *replication.Partition) replicaRole { return replicaRole{p.Role(), p.LeaderEpoch()} }

// endsFetch reports whether the entry's result is final, so that waiting for data is pointless. An error, a diverging epoch
// and a referral to another replica are final.
func (e *fetchEntry) endsFetch() bool {
	return e.errorCode != 0 || e.diverging.Epoch >= 0 || e.preferred >= 0
}

var fetchOps = sync.Pool{New: func() any { return new(fetchOp) }}

// A partition takes about 30 bytes in a request, and ten times as much in a fetchOp. To bound that memory, all large fetches
// share a budget, Service.fetchBudget. A fetch is large if its request exceeds largeFetchBytes. Incremental fetches are
// usually small, because they name only what has changed.
//
// A large fetch holds its part of the budget while it waits for data, and other fetches may need that part. A large fetch
// therefore waits for at most largeFetchMaxWaitMs, which is Kafka's default fetch.max.wait.ms. If other fetches are already
// waiting for the budget when it begins, the limit is contendedFetchMaxWaitMs.
const (
	largeFetchBytes         = 16 << 10
	largeFetchMaxWaitMs     = 500
	contendedFetchMaxWaitMs = 50
	// partitionRequestBytes is the size of a partition in a request from version compactFetchSince on. In earlier versions
	// it may be half of that.
	partitionRequestBytes = 33
	compactFetchSince     = 12
)

// isLarge reports whether the request exceeds largeFetchBytes, and so holds a part of the fetch budget.
func (op *fetchOp) isLarge() bool { return op.budgetBytes > 0 }

// BeginFetch starts a Fetch request. Data in memory or in the page cache is returned at once. A fetch that finds too little
// data is parked until more arrives or its time is up, and one that needs the disk becomes a cold read.
//
// BeginFetch reports whether it has taken the request. Usually it runs on the connection's event loop, and mayWait is false.
// It then returns false for a large fetch, which has to wait for the fetch budget. The request dispatcher calls it again on
// the connection's goroutine, with mayWait set. That call waits for the budget, and hands the fetch back to the event loop.
func (s *Service) BeginFetch(r *server.Request, mayWait bool) bool {
	const noBudget = 0
	large := len(r.Body) > largeFetchBytes
	switch {
	case large && !mayWait:
		return false
	case large:
		s.beginLargeFetch(r)
	case mayWait: // a small fetch that the dispatcher has queued behind other requests of its connection
		r.Conn.Post(server.TaskFunc(func() { s.beginFetch(r, noBudget) }))
	default:
		s.beginFetch(r, noBudget)
	}
	return true
}

// beginLargeFetch waits for the fetch budget, and then hands the fetch to its event loop.
func (s *Service) beginLargeFetch(r *server.Request) {
	// The budget is counted in bytes of the request. An old version may have twice as many partitions in the same bytes.
	// One user can never hold more than fetchBudgetShare, so the fetch asks for no more than that.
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

// beginFetch decodes the request on the event loop, and begins the fetch unless it has to wait for its session. budget is
// the part of the fetch budget that the request holds.
func (s *Service) beginFetch(r *server.Request, budget int64) {
	op := fetchOps.Get().(*fetchOp)
	op.s, op.r = s, r
	op.budgetBytes, op.chargedUser = budget, r.Conn.User()
	if err := wire.Guard(op.decode); err != nil { // Guard turns a panic of the decoder into an error
		s.opts.BadRequests.Malformed(r, err)
		// A well-formed request that exceeds a limit gets an error code, if its version has one at the top level. Any other
		// failure closes the connection.
		if _, overLimit := errors.AsType[*wire.LimitError](err); overLimit && r.Header.APIVersion >= 7 {
			op.refuse(kerr.InvalidRequest.Code)
			return
		}
		op.free()
		r.Fail("malformed Fetch request: " + err.Error())
		return
	}
	s.fetchStats.requests.Add(1)
	op.maxBytes = min(int(min(op.req.MaxBytes, s.opts.Metadata.Image().Config.FetchMaxBytes)), r.MaxRecordBytes())
	if op.isIncremental() {
		if entered := op.enterSession(); !entered {
			return
		}
	}
	op.begin(r.Arrived)
}

// enterSession occupies the session of an incremental fetch, and reports whether the fetch can begin now. If the session is
// busy, it returns false, and has either queued the fetch or refused it.
func (op *fetchOp) enterSession() bool {
	s, r := op.s, op.r
	sess := s.sessions.use(op.sessionOwner(), op.req.SessionID, s.opts.Now())
	if sess == nil {
		return true // the session is unknown, so op.serving stays nil, and begin refuses the fetch
	}
	if sess.enter(op) {
		return true
	}
	if queued := op.serving != nil; queued {
		// resumeSession will start the fetch when the earlier fetches of the session have ended. Those may be long polls,
		// so the wait does not count as the broker's latency.
		r.Enter(server.PhaseIdle)
	} else {
		// The fetch holds part of the fetch budget, and so must not wait for the session.
		op.refuse(kerr.InvalidFetchSessionEpoch.Code)
	}
	return false
}

// decode decodes the request. It refuses a large fetch that names more partitions than fit in one user's share of the fetch
// budget. No legitimate fetch does so, because a node with this budget cannot have that many partitions.
func (op *fetchOp) decode() error {
	if err := op.req.Decode(op.r.Header.APIVersion, op.r.Body); err != nil {
		return err
	}
	maxPartitions := int(op.s.fetchBudgetShare / partitionRequestBytes)
	if op.isLarge() && op.countRequestedPartitions() > maxPartitions {
		return &wire.LimitError{Limit: wire.ItemsLimit, Max: maxPartitions}
	}
	return nil
}

// begin sets up the entries of the fetch and makes the first pass. The wait for data is counted from the time start.
func (op *fetchOp) begin(start time.Time) {
	if op.isLarge() {
		op.req.MaxWaitMs = min(op.req.MaxWaitMs, op.s.largeFetchMaxWaitMs())
	}
	op.deadline = start.Add(op.r.MaxWait(time.Duration(op.req.MaxWaitMs) * time.Millisecond))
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

// releaseRequest frees the memory of the encoded request before the fetch may wait. Request.Hold frees the request's frame,
// and charges the request for the given number of bytes instead. A large fetch also returns the part of the fetch budget
// that its entries do not need, for example because the request repeats partitions. From here on the fetch uses only its
// entries and the numeric fields of req.
func (op *fetchOp) releaseRequest() {
	switch {
	case op.isLarge():
		needed := min(int64(len(op.entries)+1)*partitionRequestBytes, op.budgetBytes)
		op.s.fetchBudget.Release(op.chargedUser, op.budgetBytes-needed)
		op.budgetBytes = needed
		op.req.Topics, op.req.Forgotten, op.req.RackID = nil, nil, nil
		op.ownSet.byKey = nil // needed only to merge the request's repeated partitions
		op.r.Hold(int(needed))
	case op.session != nil: // the session cache already accounts for the entries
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
	if err := op.collect(false /* block */); err != nil {
		op.startColdRead()
		return
	}
	if op.satisfied() {
		op.finish()
		return
	}
	if parked := op.park(); !parked { // the deadline has passed, or the broker is shutting down
		op.finish()
	}
}

// satisfied reports whether the response is due: there are enough bytes, there is an error, or waiting would not help
// (KIP-74).
func (op *fetchOp) satisfied() bool {
	mayNotWait := op.req.MaxWaitMs <= 0 && !op.waitExtended
	hasNoPartitions := op.isFullFetch && len(op.entries) == 0
	partitionEndsFetch := op.hasFinalResult || op.hasMoreData || op.roleChanged
	return partitionEndsFetch || op.bytes >= op.minBytes() || mayNotWait || hasNoPartitions || op.r.Conn.Closed()
}

// minBytes returns the number of bytes to wait for, which never exceeds the size limit of the response.
func (op *fetchOp) minBytes() int {
	if op.waitExtended {
		return min(1, op.maxBytes)
	}
	return min(int(op.req.MinBytes), op.maxBytes)
}

// tierWaitMs is the extra time for which a fetch without records waits while something that it needs is being loaded: records
// from tiered storage, or a schema for a view's filter. Some clients would take an empty response for the end of the
// partition. The time is added only if the client has asked for a wait shorter than tierWaitMs. Kafka's counterpart is
// remote.fetch.max.wait.ms.
const tierWaitMs = 500

// collect makes one pass: it reads the active entries, beginning at op.startIndex, into op.ranges. The only possible error is
// segment.ErrWouldBlock, after which the caller must release the ranges.
func (op *fetchOp) collect(block bool) error {
	op.refreshEntries() // activates the idle entries that may have changed
	op.collected = collected{}
	op.ranges = op.ranges[:0]
	for i := range op.entries {
		e := op.entryAt(i)
		if err := op.read(e, block); err != nil {
			return err
		}
		op.hasFinalResult = op.hasFinalResult || e.endsFetch()
		op.bytes += e.bytes
	}
	// A fetch that lacks file descriptors but has some data responds now. It may hold descriptors itself, and those are
	// released only when the response is sent.
	if op.outOfFiles && op.bytes > 0 {
		op.hasMoreData = true
	}
	awaitsLoad := op.awaitsTier || op.scanned.awaitsSchema // a view's filter may wait for a schema
	if op.bytes == 0 && awaitsLoad {
		op.extendWait()
	}
	return nil
}

// extendWait adds tierWaitMs to the deadline, once, if the client has asked for a shorter wait and that wait is not over
// yet.
func (op *fetchOp) extendWait() {
	if !op.waitExtended && op.req.MaxWaitMs < tierWaitMs && !op.deadline.IsZero() {
		op.deadline = op.deadline.Add(op.r.MaxWait(tierWaitMs * time.Millisecond))
		op.waitExtended = true
	}
}

// dropRanges releases and removes op.ranges[first:].
func (op *fetchOp) dropRanges(first int) {
	for i := first; i < len(op.ranges); i++ {
		if x := op.ranges[i].Ref; x != nil {
			x.Release()
		}
		op.ranges[i] = segment.Range{}
	}
	op.ranges = op.ranges[:first]
}

// releaseRanges releases and removes all of op.ranges.
func (op *fetchOp) releaseRanges() { op.dropRanges(0) }

// free ends the fetch: it lets the session's next fetch start, returns the fetch budget, and recycles op, which the caller
// must not use afterwards.
func (op *fetchOp) free() {
	op.leaveSession()
	op.ownSet.reset()
	if op.isLarge() {
		op.s.fetchBudget.Release(op.chargedUser, op.budgetBytes)
		*op = fetchOp{} // not pooled: ordinary fetches do not need such large buffers
		return
	}
	// Keep the buffers for the next fetch. The fields that are not reset here are overwritten before they are used.
	clear(op.parts)
	clear(op.ranges)
	op.ranges, op.parts = op.ranges[:0], op.parts[:0]
	op.s, op.r = nil, nil
	op.resp.B = nil
	op.session = nil
	op.isFullFetch = false
	op.progress = progress{}
	fetchOps.Put(op)
}
