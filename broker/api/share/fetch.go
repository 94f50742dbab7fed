package share

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/window"
	"millrace/broker/base/decompress"
	"millrace/broker/base/extension/sessionless"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication/election"
)

// The acquire modes (KIP-1206). MaxRecords is a hard limit only in the second.
const (
	batchMode       = 0
	recordLimitMode = 1
)

// withheldWait is how long a fetch waits whose member must first acknowledge a record. A client sends one request of a
// session at a time, so the acknowledgement cannot arrive before the fetch is answered.
const withheldWait = 20 * time.Millisecond

// loadWait is how long the first fetch of a partition in a session waits for the coordinator, whatever its MaxWaitMs.
const loadWait = time.Second

// goroutineBytes is the memory of a fetch that waits, apart from what its session accounts for.
const goroutineBytes = 8 << 10

// maxSessionFetches is how many fetches of a session may be in progress. Each can hold a list of all partitions of the
// session, however small its request. Clients send one at a time.
const maxSessionFetches = 2

// fetch is one ShareFetch request in progress.
type fetch struct {
	s        *Service
	r        *server.Request
	client   server.Client
	session  *session
	ids      *[]election.PartitionID              // the session's partitions; nil unless the request fetches
	added    map[election.PartitionID]bool        // to the session by this request
	entries  map[election.PartitionID]*fetchEntry // the partitions that the request has acknowledged or visited
	deadline time.Time
	waiter   waiter
	slot     decompress.Slot // shared by the scanners, one at a time, so that the client is charged for their sum

	want               window.Request
	minBytes, maxBytes int
	bytes, files       int  // of the acquired records
	failed             bool // a partition has an error, so the response is due
	awaitsVerdict      bool // a read has ended at a record whose verdict is awaited
}

// fetchEntry is the state of one partition in a fetch.
type fetchEntry struct {
	id        election.PartitionID
	watch     *watch     // nil until the fetch has resolved the partition
	added     bool       // by this request
	acked     bool       // a request with acknowledgements names the partition
	ready     bool       // a fetch without a session has seen that there may be records
	partition *partition // nil unless the fetch can acquire records from it
	ack       ackResult
	failure   failure
	records
}

// ShareFetch handles the ShareFetch request (key 78, versions 1-2) and replies to r.
func (s *Service) ShareFetch(r *server.Request, req *kmsg.ShareFetchRequest) {
	f := &fetch{
		s: s, r: r, client: r.Client(), deadline: r.Arrived.Add(r.MaxWait(time.Duration(req.MaxWaitMillis) * time.Millisecond)),
		maxBytes: min(int(max(min(req.MaxBytes, s.opts.Image().Config.FetchMaxBytes), 0)), r.MaxRecordBytes()),
		entries:  map[election.PartitionID]*fetchEntry{},
		want: window.Request{
			MaxRecords: int64(req.MaxRecords), Exact: req.ShareAcquireMode == recordLimitMode, RangeRecords: int64(req.BatchSize),
		},
	}
	f.slot = s.opts.Slots.For(f.client.Context(), f.client)
	f.minBytes = min(int(req.MinBytes), f.maxBytes)
	f.waiter = waiter{wake: make(chan struct{}, 1), since: r.Arrived, selective: f.minBytes > 1, passOn: map[*partition]bool{}}
	refusal := f.begin(req)
	r.Hold(f.heldBytes(req.ShareSessionEpoch))
	switch {
	case refusal.code == 0 && f.ids != nil:
		f.session.inTurn(f.run)
	case refusal.code == 0:
		go f.run()
	case refusal.code == kerr.ShareSessionLimitReached.Code: // as in Kafka, the wait keeps the client from retrying at once
		go func() {
			f.sleep()
			f.refuse(refusal)
		}()
	default:
		f.refuse(refusal)
	}
}

// heldBytes returns the memory of a fetch that has begun, apart from what its session accounts for.
func (f *fetch) heldBytes(epoch int32) int {
	held := goroutineBytes + len(f.entries)*sessionPartitionBytes // acknowledged partitions need not be in the session
	// A session accounts for one fetch, and only until another session replaces it.
	if x := f.session; f.ids != nil && (x.sessionless || x.fetches.Load() > 1 || epoch == initialEpoch) {
		held += int(x.size(len(*f.ids)))
	}
	return held
}

// begin updates the session and applies the acknowledgements.
func (f *fetch) begin(req *kmsg.ShareFetchRequest) failure {
	if refusal := f.s.checkFetch(req); refusal.code != 0 {
		return refusal
	}
	if req.ShareSessionEpoch == sessionless.Epoch {
		return f.beginWithoutSession(req)
	}
	var refusal failure
	if req.ShareSessionEpoch == initialEpoch {
		f.session, refusal = f.s.openSession(*req.GroupID, identityOf(f.client, *req.MemberID), f.r.Conn)
	} else {
		f.session, refusal = f.s.continueSession(f.client, *req.GroupID, *req.MemberID, req.ShareSessionEpoch)
	}
	if refusal.code != 0 {
		return refusal
	}
	f.want.Owner, f.want.Worker = f.session.owner, f.s.noteWorker(f.session, f.r.Arrived)
	if req.ShareSessionEpoch == finalEpoch {
		f.acknowledge(req)
		f.s.endSession(f.session)
		return failure{}
	}
	before := f.session.partitions.Load()
	added, refusal := f.s.updateSession(f.session, req)
	if refusal.code != 0 {
		f.session = nil // it has ended, which would cut short the wait before the refusal
		return refusal
	}
	// A request that changes the partitions always runs as a fetch, to release the watches that are no longer charged.
	if ids := f.session.partitions.Load(); ids != before || !req.IsRenewAck && len(*ids) > 0 {
		if f.session.fetches.Add(1) > maxSessionFetches {
			f.s.endSession(f.session)
			f.session = nil
			return newFailure(kerr.InvalidShareSessionEpoch, "the session has ended, because too many of its fetches were in progress")
		}
		f.ids, f.added = ids, added
	}
	f.acknowledge(req)
	return failure{}
}

func (s *Service) checkFetch(req *kmsg.ShareFetchRequest) failure {
	if f := s.checkRequest(req.GroupID, req.MemberID); f.code != 0 {
		return f
	}
	if req.ShareAcquireMode != batchMode && req.ShareAcquireMode != recordLimitMode {
		return newFailure(kerr.InvalidRequest, "unknown acquire mode")
	}
	if req.IsRenewAck && (req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0) {
		return newFailure(kerr.InvalidRequest, "a request that renews locks must have 0 for MaxBytes, MinBytes, MaxRecords and MaxWaitMs")
	}
	if req.ShareSessionEpoch == initialEpoch && hasAcks(req.Topics) {
		return newFailure(kerr.InvalidRequest, "a request that opens a session cannot acknowledge records")
	}
	return failure{}
}

func hasAcks(topics []kmsg.ShareFetchRequestTopic) bool {
	acknowledges := func(p kmsg.ShareFetchRequestTopicPartition) bool { return len(p.AcknowledgementBatches) > 0 }
	return slices.ContainsFunc(topics, func(t kmsg.ShareFetchRequestTopic) bool { return slices.ContainsFunc(t.Partitions, acknowledges) })
}

// entry returns the entry of a partition, which it adds if necessary.
func (f *fetch) entry(id election.PartitionID) *fetchEntry {
	if f.entries[id] == nil {
		f.entries[id] = &fetchEntry{id: id}
	}
	return f.entries[id]
}

// acknowledge applies the acknowledgements of req.
func (f *fetch) acknowledge(req *kmsg.ShareFetchRequest) {
	type entry = kmsg.ShareFetchRequestTopicPartition
	topics := wire.MergeTopics(req.Topics,
		func(t *kmsg.ShareFetchRequestTopic) ([16]byte, *[]entry) { return t.TopicID, &t.Partitions },
		func(p entry) int32 { return p.Partition })
	if !hasAcks(topics) {
		return
	}
	for _, t := range topics {
		for _, p := range t.Partitions {
			e := f.entry(election.PartitionID{Topic: t.TopicID, Index: p.Partition})
			e.acked = true
			if len(p.AcknowledgementBatches) == 0 {
				continue
			}
			batches := make([]ackBatch, len(p.AcknowledgementBatches))
			for j, b := range p.AcknowledgementBatches {
				batches[j] = ackBatch(b)
			}
			e.ack = f.s.acknowledge(f.client, f.session, e.id, batches, req.IsRenewAck)
		}
	}
}

// run completes the request. It acquires records only when the acknowledgements are durable, so that a member that
// waits for the coordinator takes no room in the window from the others.
func (f *fetch) run() {
	for _, e := range f.entries {
		f.s.await(&e.ack)
	}
	if f.ids != nil {
		f.refresh()
		f.session.watches.setWaiter(&f.waiter)
		if f.session.sessionless {
			f.pollWithoutSession()
		} else {
			f.poll()
			f.session.fetches.Add(-1)
		}
		f.endWait()
	}
	f.respond()
}

// refresh resolves and marks all partitions if they or the metadata have changed. The metadata includes configs and ACLs.
func (f *fetch) refresh() {
	set, im := &f.session.watches, f.s.opts.Image()
	if set.ids != f.ids {
		set.reset(f.ids)
	}
	if set.image == im {
		return
	}
	set.image = im
	for i := range set.all {
		set.all[i].mark()
		f.resolve(&set.all[i])
	}
	deadline := time.Now().Add(loadWait)
	for _, e := range f.entries {
		if e.added && e.partition != nil {
			e.partition.awaitReady(deadline)
		}
	}
	f.added = nil // not charged while the fetch waits
}

// resolve returns the entry for w. Once in a fetch, it authorizes the client, and finds or starts to load the share partition.
func (f *fetch) resolve(w *watch) *fetchEntry {
	e := f.entry(w.id)
	if e.watch != nil {
		return e
	}
	e.watch, e.added = w, f.added[w.id]
	err := f.s.authorize(f.client, e.id)
	if err == nil {
		e.partition, err = f.s.find(f.session, e.id, true)
	}
	if w.enlisted.Load() != e.partition {
		w.leave() // an earlier share partition may still be closing
	}
	switch {
	case err != nil:
		f.fail(e, err)
	case e.added:
		e.partition.verify()
	case e.partition.ofCopy.Load():
		e.partition.verifyIfIdle()
	}
	return e
}

// fail takes a partition out of the fetch. Its watch stays pending, so the next fetch tries again.
func (f *fetch) fail(e *fetchEntry, err error) {
	e.watch.leave()
	e.watch.mark() // the visit may have found it idle after a failed read
	e.partition = nil
	if f.session.sessionless {
		e.failure, f.failed = f.s.failureWithoutSession(f.session.group, e.id, err), true
	} else if err != kerr.CoordinatorNotAvailable { // clients do not expect this error here; their next fetch tries again
		e.failure, f.failed = f.s.failure(err), true
	}
}

// poll acquires records, and waits for them if there are none.
func (f *fetch) poll() {
	if f.want.Done() || len(*f.ids) == 0 {
		for w := range f.session.watches.pass {
			f.resolve(w) // as in Kafka, a fetch that wants no records still gets the errors
		}
		return
	}
	for last := false; ; last = !f.sleep() {
		// A member that is over its quota acquires nothing, so that other members can have the records.
		if f.session.ended() || f.r.Conn.Closed() || f.r.MaxRecordBytes() == 0 {
			return
		}
		if last || f.hasMinBytes() || f.failed {
			f.acquire()
		}
		if last || f.failed || f.bytes > 0 {
			return
		}
		if soon := time.Now().Add(withheldWait); f.want.Withheld && soon.Before(f.deadline) {
			f.deadline = soon
		}
	}
}

// hasMinBytes reports whether enough bytes are there to be acquired.
func (f *fetch) hasMinBytes() bool {
	missing := f.minBytes
	if missing <= 1 {
		return true
	}
	for w := range f.session.watches.pass {
		if e := f.resolve(w); e.partition != nil {
			n, err := e.partition.readableBytes(w, missing)
			if missing -= n; missing <= 0 || err != nil {
				return true
			}
		}
	}
	return false
}

// acquire makes one pass over the partitions that may have records.
func (f *fetch) acquire() {
	withheld := false
	var served []*watch
	for w := range f.session.watches.pass {
		if f.want.Done() || f.bytes > 0 && f.bytes >= f.maxBytes || f.files >= f.s.opts.FilesPerFetch {
			break
		}
		e := f.resolve(w)
		if e.partition == nil {
			continue
		}
		var err error
		f.want.Withheld = false
		if e.records, err = e.partition.acquire(f, w); err != nil {
			f.fail(e, err)
		}
		withheld = withheld || f.want.Withheld
		if e.bytes > 0 {
			served = append(served, w)
		}
		f.bytes += e.bytes
		for _, r := range e.ranges {
			if r.Mem == nil {
				f.files++
			}
		}
	}
	f.want.Withheld = withheld
	f.session.watches.rotate(served)
}

// sleep waits for a wake-up. It reports false if the response is due instead.
func (f *fetch) sleep() bool {
	left := time.Until(f.deadline)
	if left <= 0 {
		return false
	}
	var ended chan struct{}
	if f.session != nil {
		ended = f.session.done
	}
	f.s.counters.waiting.Add(1)
	defer f.s.counters.waiting.Add(-1)
	defer f.r.Conn.OnClose(f.waiter.signal)()
	select {
	case <-f.waiter.wake:
		return true
	case <-time.After(left):
	case <-ended:
	case <-f.s.stopping:
	}
	return false
}
