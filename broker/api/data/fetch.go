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
//	          read             reads one entry, and turns a failure into the entry's error code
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

// The reasons for which a read finds no records now, but may find some when it is repeated.
var (
	errAwaitsTier = errors.New("the records are being loaded from the remote store")
	errOutOfFiles = errors.New("no file descriptor is available for the records")
)

// read replaces the result of an entry. The only possible error is segment.ErrWouldBlock. Any other error is for the client, and
// becomes the entry's error code.
func (op *fetchOp) read(e *fetchEntry, block bool) error {
	e.fetchResult = emptyResult
	// Assume that the partition hides no records, until this read finds otherwise. The rest of e.search carries over, so
	// that a search for visible records continues where the last pass has stopped.
	e.search.end = endNotHidden
	op.hiding.entry = entryHiding{}
	e.firstRange = len(op.ranges)
	err := op.readPartition(e, block)
	if err == nil || err == segment.ErrWouldBlock {
		return err
	}
	op.dropRanges(e.firstRange)
	switch err {
	case errAwaitsTier:
		op.awaitsTier = true
	case errOutOfFiles:
		op.outOfFiles = true
	default:
		e.errorCode = ErrorCode(err)
		e.highWatermark, e.lastStable, e.logStart = -1, -1, -1
	}
	return nil
}

// readPartition checks the client's position in the partition, and reads the records there if this replica should serve them.
func (op *fetchOp) readPartition(e *fetchEntry, block bool) error {
	if err := op.resolvePartition(e); err != nil {
		e.partition = nil // resolvePartition may have set it before it refused the replica
		return err
	}
	// Check that this replica can serve the fetch offset. A client that has diverged, or that should read from another
	// replica, gets no records.
	offsets := e.partition.Offsets()
	if err := cmp.Or(e.checkFollowerOffset(offsets), e.checkLeaderOffset(offsets)); err != nil {
		return err
	}
	e.highWatermark, e.lastStable, e.logStart = offsets.HighWatermark, offsets.LastStable, offsets.LogStart
	if err := e.checkDivergence(); err != nil {
		return err
	}
	if e.diverging.Epoch >= 0 {
		return nil
	}
	e.preferred = op.preferredReplica(e, offsets)
	if e.preferred >= 0 {
		return nil
	}
	op.skipDeleted(e) // in a queue that deletes consumed records, raises the fetch offset to the log start offset
	return op.readRecords(e, offsets.LogEnd, block)
}

// readRecords adds as many of the entry's records to the response as fit. It returns errAwaitsTier or errOutOfFiles if a
// later pass may find records that this one cannot read.
func (op *fetchOp) readRecords(e *fetchEntry, logEnd int64, block bool) (err error) {
	limit := min(int(e.fetch.maxBytes), op.maxBytes-op.bytes)
	responseEmpty := op.bytes == 0
	hasRoom := limit > 0 || responseEmpty // the first batch of a response may exceed the limits (KIP-74)
	switch {
	case !hasRoom:
		// The entry gets no records in this response. The log is not read, so it cannot report a bad offset itself.
		if e.fetch.fetchOffset < e.logStart || e.fetch.fetchOffset > logEnd {
			err = segment.ErrOffsetOutOfRange
		}
	case op.fileRanges >= op.s.maxFilesPerFetch && e.fetch.fetchOffset < op.visibleEnd(e):
		return errOutOfFiles // the entry has records, but the fetch already holds its share of open files
	default:
		err = op.readLog(e, limit, responseEmpty, block)
	}
	switch {
	case err == nil:
		op.countRanges(e)
		op.hasMoreData = op.hasMoreData || op.cutShort(e, responseEmpty)
	case err == segment.ErrWouldBlock: // returned as it is, so that the caller starts a cold read
	case err == replication.ErrTierBusy || errors.Is(err, replication.ErrTierFailed):
		return errAwaitsTier
	case op.wasDeletedDuringRead(e, err):
		// The queue has deleted more records meanwhile. Read the entry again, from the new log start offset.
		op.dropRanges(e.firstRange)
		return op.read(e, block)
	case segment.IsTransient(err): // a lack of file descriptors or disk space, which may pass
		return errOutOfFiles
	}
	return err
}

// countRanges assigns op.ranges[e.firstRange:] to the entry, and counts their bytes and how many of them are in files.
func (op *fetchOp) countRanges(e *fetchEntry) {
	e.rangeCount = len(op.ranges) - e.firstRange
	for _, x := range op.ranges[e.firstRange:] {
		e.bytes += x.Len
		if x.Mem == nil {
			op.fileRanges++
		}
	}
}

// cutShort reports whether the partition has more data that waiting would not add to the response. Kafka does not wait in
// these cases either. responseEmpty says that no earlier entry has added records to the response.
func (op *fetchOp) cutShort(e *fetchEntry, responseEmpty bool) bool {
	switch {
	case e.bytes == 0:
		// The partition has records, but they did not fit after those of the other entries.
		return !responseEmpty && e.fetch.fetchOffset < op.visibleEnd(e)
	case e.bytes >= int(e.fetch.maxBytes), e.fetch.fetchOffset < e.partition.Log().LogStartOffset():
		// The entry has reached its own size limit, or its records lie before the local log, as in tiered storage.
		return true
	}
	// A read stops at the end of a segment, although later segments may have more records.
	return e.bytes < op.minBytes() && e.partition.Log().HasMoreAfter(e.fetch.fetchOffset, op.visibleEnd(e))
}

// visibleEnd returns the first offset of the entry's partition that this consumer may not see.
func (op *fetchOp) visibleEnd(e *fetchEntry) int64 {
	if replication.Isolation(op.req.Isolation) == replication.ReadCommitted {
		return e.lastStable
	}
	return e.highWatermark
}

// resolvePartition authorizes the entry's topic, sets e.partition and e.role, and checks that the local replica may serve the
// request. It also sets op.roleChanged if the role differs from that of the previous read.
func (op *fetchOp) resolvePartition(e *fetchEntry) error {
	if err := op.authorize(e.key); err != nil {
		return err
	}
	p, err := op.lookup(e)
	if err != nil {
		return err
	}
	e.seenChanges = p.Changes() // before the read, so that a change during the read wakes the fetch
	role := roleOf(p)
	if e.hasRole && role != e.role {
		op.roleChanged = true
	}
	e.partition = p
	e.role, e.hasRole = role, true
	switch {
	case op.req.ReplicaID == debuggingReplica: // a tool that compares replicas may read from any of them
		return p.CheckInspection(e.fetch.currentLeaderEpoch)
	case op.r.Header.APIVersion >= followerReadMinVersion && op.req.ReplicaID != wire.MirrorReplica:
		// A consumer may read from a follower (KIP-392). A mirror in another cluster always reads from the leader.
		return p.CheckFollowerRead(e.fetch.currentLeaderEpoch)
	}
	return p.CheckLeaderEpoch(e.fetch.currentLeaderEpoch)
}

// lookup returns the partition of an entry, by topic ID from version 13 on and by name before.
func (op *fetchOp) lookup(e *fetchEntry) (*replication.Partition, error) {
	if op.req.ReplicaID >= 0 { // a follower; Millrace replicates with package replication/stream, never with Fetch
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
	if t.Config().FiltersFetches { // a view, or a queue that hides records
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
	epoch, end := localEndOfEpoch(e.partition, e.fetch.lastFetchedEpoch)
	if epoch < 0 { // the log never had this epoch, so the point of divergence is unknown
		return kerr.OffsetOutOfRange
	}
	if epoch != e.fetch.lastFetchedEpoch || end < e.fetch.fetchOffset {
		e.diverging = wire.DivergingEpoch{Epoch: epoch, EndOffset: end}
	}
	return nil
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
