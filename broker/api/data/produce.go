package data

import (
	"sync/atomic"
	"time"

	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A Produce request takes these steps. BeginProduce decodes it, and appendAll validates and appends its batches one by
// one. Each log later acknowledges its batch by calling Appended. After the last acknowledgement, finish sends the
// response.
//
// Throughout, a slot is the position of a partition in the request, counted across all topics. It is the index in
// produceOp.results, and the token with which a log acknowledges the batch.

// produceCounters are totals since startup.
type produceCounters struct {
	requests, batches, records, bytes, verifications atomic.Int64
	rejected                                         rejectionCounts
}

// produceOp is one Produce request in progress. It is pooled, and belongs to the request until finish has encoded the
// response.
type produceOp struct {
	wait.Links[produceOp] // the op's place in ackWait.list while it waits for acknowledgements; guarded by that list's lock

	s            *Service
	r            *server.Request
	req          wire.ProduceRequest
	results      []produceResult // one for each partition of the request, in request order
	nextSlot     int             // the batches of all lower slots have been appended or refused
	recordErrors int             // counts the errors of single records; a response lists at most maxRecordErrors
	checker      *checkSession   // validates the batches; stays with the op in the pool
	checked      checkedBatch    // the batch that was validated on the event loop but could not be appended there
	current      producedTopic   // the topic that was last looked up and authorized
	topicNames   []byte          // holds the topic names once the request's buffer has been freed

	refusal       error          // why no batch of the request is appended, or nil
	verifications []verification // indexed like results; nil until the transaction coordinator is asked

	mayBlock    bool         // the op is running off the event loop
	timedOutDir *segment.Dir // the log dir in which an append of this request last timed out
	ackWait     ackWait

	// pending counts the unacknowledged appends, plus one for each goroutine that is working on the op. The goroutine
	// that brings it to zero sends the response, or leaves that to the event loop.
	pending atomic.Int32
	endedAt time.Duration // the request's age when pending reached zero
}

// checkedBatch is a batch that passed validation but could not be appended on the event loop. It is not validated
// again, because the validation may have changed it.
type checkedBatch struct {
	slot  int // index in results
	batch batch.Batch
}

// forSlot returns the batch if it belongs to the slot, and otherwise nil.
func (c *checkedBatch) forSlot(slot int) batch.Batch {
	if c.slot != slot {
		return nil
	}
	return c.batch
}

// produceResult is the outcome for one partition. Appended writes ackErr, Stored writes storedAt, and appendAll writes
// the other fields, possibly at the same time. finish reads them only once produceOp.pending is zero, so no lock is needed.
type produceResult struct {
	err          int16 // the error code for the response
	baseOffset   int64
	appendTimeMs int64
	logStart     int64
	message      string
	recordErrors []batch.RecordError
	partition    *replication.Partition // nil unless the batch was appended
	ackErr       error                  // why the appended batch was not acknowledged
	cause        error                  // why the validation or the log refused the batch
	storedAt     time.Duration          // the request's age when the batch began to wait only for followers, or 0
}

// BeginProduce validates the batches of a Produce request and appends them to their logs. The response is sent later,
// when every batch has been acknowledged or has timed out.
//
// With mayBlock set to false, BeginProduce runs on the connection's event loop. It returns false when it reaches a batch
// that is slow to validate, for example because it must be decompressed, or that has to wait for memory, its log or the
// transaction coordinator. The caller must then call it again on another goroutine with mayBlock set to true, and it
// continues with that batch.
func (s *Service) BeginProduce(r *server.Request, mayBlock bool) bool {
	op, begun := r.State.(*produceOp)
	if !begun {
		op = s.produceOps.Get().(*produceOp)
		op.r = r
		if err := wire.Guard(op.decode); err != nil {
			s.opts.BadRequests.Malformed(r, err) // the op is not pooled again, because it may have grown
			r.Fail("malformed Produce request: " + err.Error())
			return true
		}
		op.begin()
		r.State = op
	}
	op.mayBlock = mayBlock
	// Off the event loop, validation may be expensive. Its work is charged to the client.
	if mayBlock {
		op.chargeChecksToClient()
	}
	if !op.appendAll() {
		return false
	}
	// The logs have copied the batches, so the request's buffer (its frame) can be freed before the wait for the disk.
	op.keepTopicNames()
	r.FreeFrame()
	// op.pending includes 1 for this goroutine. A higher value means outstanding acknowledgements, which need a timeout.
	if op.pending.Load() > 1 {
		r.Enter(server.PhaseDisk)
		s.ackWaits.add(op)
	}
	op.release() // sends the response if no acknowledgement is outstanding
	return true
}

// maxUnknownPartitions is how many more partitions a Produce request may name than the cluster has. Even a partition that does
// not exist takes microseconds on the event loop, and ten times as much memory as it takes in the request.
const maxUnknownPartitions = 4096

// decode decodes the request, and refuses one that names far more topics or partitions than the cluster has.
func (op *produceOp) decode() error {
	if err := op.req.Decode(op.r.Header.APIVersion, op.r.Body); err != nil {
		return err
	}
	n := max(op.requestedPartitions(), len(op.req.Topics))
	if n <= maxUnknownPartitions {
		return nil // within the limit in any cluster
	}
	if most := op.s.opts.Metadata.Image().PartitionCount + maxUnknownPartitions; n > most {
		return &wire.LimitError{Limit: wire.ItemsLimit, Max: most}
	}
	return nil
}

func (op *produceOp) requestedPartitions() (n int) {
	for i := range op.req.Topics {
		n += len(op.req.Topics[i].Partitions)
	}
	return n
}

// begin prepares the results, and makes the checks that can refuse all batches of the request.
func (op *produceOp) begin() {
	op.s.produceStats.requests.Add(1)
	n := op.requestedPartitions()
	if cap(op.results) < n {
		op.results = make([]produceResult, n)
	}
	op.results = op.results[:n]
	op.nextSlot, op.recordErrors = 0, 0
	op.pending.Store(1) // for the goroutine that appends
	op.refusal = op.checkTransactional()
	invalidAcks := op.req.Acks < -1 || op.req.Acks > 1
	if op.refusal == nil && invalidAcks {
		op.refusal = kerr.InvalidRequiredAcks
	}
}

// keepTopicNames copies the topic names, which the response repeats, and drops all other references to the frame.
func (op *produceOp) keepTopicNames() {
	op.topicNames = op.topicNames[:0]
	for i := range op.req.Topics {
		op.topicNames = append(op.topicNames, op.req.Topics[i].Name...)
	}
	at := 0
	for i := range op.req.Topics {
		t := &op.req.Topics[i]
		n := len(t.Name)
		t.Name = op.topicNames[at : at+n]
		at += n
		for j := range t.Partitions {
			t.Partitions[j].Records = nil
		}
	}
	op.req.TransactionalID = nil
}

// appendAll appends the remaining batches of the request in order and records their results. It returns false if the
// next batch has to wait and the op may not block.
func (op *produceOp) appendAll() bool {
	slot := 0
	for i := range op.req.Topics {
		requested := &op.req.Topics[i]
		for j := range requested.Partitions {
			if slot == op.nextSlot { // earlier slots were done by the call on the event loop
				if !op.appendOne(requested, &requested.Partitions[j], slot) {
					return false
				}
				op.nextSlot++
			}
			slot++
		}
	}
	return true
}

// appendOne records the result for one partition, or returns false if it has to wait and the op may not block.
func (op *produceOp) appendOne(requested *wire.ProduceTopic, in *wire.ProducePartition, slot int) bool {
	res := &op.results[slot]
	*res = produceResult{baseOffset: -1, appendTimeMs: -1, logStart: -1}
	t, p, err := op.findTarget(requested, in.Index, res)
	if err == replica.ErrOpening {
		return false
	}
	if err == nil {
		err = op.checkWritable(t)
		if err != nil && err != kerr.InvalidTopicException { // a write to an internal topic gets a code but no message
			res.message = err.Error()
		}
	}
	if err != nil {
		res.err = ErrorCode(err)
	} else if !op.checkAndAppend(t, p, in, slot) {
		return false
	}
	if res.err != 0 {
		op.noteRefused(t, p, requested, in, res)
	}
	return true
}

// findTarget returns the partition to append to, or the error for the client, for which it may set res.message. It waits for a
// partition that is being opened. If the op may not block, it returns replica.ErrOpening instead.
func (op *produceOp) findTarget(
	requested *wire.ProduceTopic, index int32, res *produceResult,
) (*replica.Topic, *replication.Partition, error) {
	t, p, err := op.lookupAuthorized(requested, index)
	if op.refusal != nil { // a refusal of the whole request takes precedence
		err = op.refusal
	}
	if err == kerr.InvalidProducerIDMapping { // op.refusal has this error from checkTransactional
		res.message = "the transactional batches of one request must have the same producer ID and epoch"
	}
	if err == replica.ErrOpening && op.mayBlock {
		// The broker is about to open the partition or to lead it, so wait for that. If the batch were refused, the
		// producer's next batch could be appended before the retry of this one.
		t, p, err = op.awaitOpen(requested, index)
	}
	// A view is a read-only topic that shows the records of another. It has no partitions of its own, so the lookup fails.
	if err == replica.ErrUnknownPartition && t.Config().ViewSource != "" {
		err, res.message = kerr.InvalidTopicException, "the topic is a read-only view; produce to its source"
	}
	return t, p, err
}

// noteRefused counts and logs a refused batch, and prepares for the producer's retry. t and p may be nil.
func (op *produceOp) noteRefused(
	t *replica.Topic, p *replication.Partition, requested *wire.ProduceTopic, in *wire.ProducePartition, res *produceResult,
) {
	// If the batch is out of order only because the producer's previous batch got a transient error,
	// refusals.recordOrRewrite replaces the error code with that transient error, which the producer retries.
	if p != nil {
		op.s.refusals.recordOrRewrite(p.ID(), in.Records, res)
	}
	if res.err != 0 {
		op.s.produceStats.rejected.add(res.err, res.cause)
		op.logRejected(t, requested, in.Index, res)
	}
	mayAcceptSoon := res.err == kerr.NotLeaderForPartition.Code || res.err == kerr.NotEnoughReplicas.Code
	if p != nil && mayAcceptSoon {
		expectFirstBatch(p, in.Records)
	}
}

// expectFirstBatch keeps a new producer's batches in order after b was refused for a transient reason. b has not been
// validated. A log accepts any sequence from a producer that it does not know, so this could happen:
//
//  1. The producer's first batch, with sequence 0, is refused.
//  2. The replica begins to accept appends.
//  3. The producer's second batch, which was already in flight, is appended.
//  4. The retry of the first batch is out of order.
//
// So if b has sequence 0, the log is told to refuse the producer's other batches until b is retried.
//
// Nothing is done for a higher sequence. The batch before b may have gone to another broker, so b need not be the batch that
// the producer retries first.
func expectFirstBatch(p *replication.Partition, b batch.Batch) {
	if len(b) >= batch.HeaderSize && b.Magic() == 2 && b.BaseSequence() == 0 {
		p.Log().ExpectRetry(b)
	}
}

// lookup finds a partition that this broker leads, in the topic that lookupAuthorized has stored in op.current. It
// returns replica.ErrOpening for every partition that the broker is about to open or to lead. The topic may be non-nil
// despite an error.
//
// There are two sources. The replica manager (opts.Replicas) has the partitions that are open on this broker. The metadata
// image has the controller's decisions, and is published before the manager applies it. A client can therefore know of a
// new partition or leader before the manager does.
func (op *produceOp) lookup(index int32) (t *replica.Topic, p *replication.Partition, err error) {
	t = op.current.topic
	if t == nil {
		err = op.current.unknownErr
	} else {
		p, err = t.Lookup(index)
	}
	if err == nil && p.IsLeader() {
		return t, p, nil
	}
	// According to the manager, this broker does not lead the partition. If the image has the partition, the image decides.
	im := op.s.opts.Metadata.Image()
	if listed := op.partitionIn(im, op.current.requested, index); listed != nil {
		unknownToManager := t == nil || err == replica.ErrUnknownPartition
		if unknownToManager || (err == nil && op.willLeadInNewEpoch(p, im, listed)) {
			err = replica.ErrOpening
		}
		if err == replica.ErrOpening && listed.Leader != im.NodeID {
			return t, p, replication.ErrNotLeader // another broker leads, so there is no point in waiting
		}
	}
	if err == nil && hasStoppedLeading(p) {
		return t, p, replication.ErrNotLeader // saves the validation of a batch that the log would refuse
	}
	return t, p, err
}

// willLeadInNewEpoch reports whether im makes this broker the leader of p in a new epoch, and the replica manager has not
// begun to apply im. listed is the metadata of p in im.
func (op *produceOp) willLeadInNewEpoch(p *replication.Partition, im *meta.Image, listed *meta.Partition) bool {
	return listed.Leader == im.NodeID && listed.LeaderEpoch > p.LeaderEpoch() && op.s.opts.Replicas.Applied() != im
}

// findTopic returns the requested topic or nil, and the error for a topic that does not exist.
func (op *produceOp) findTopic(requested *wire.ProduceTopic) (t *replica.Topic, ifUnknown error) {
	if op.r.Header.APIVersion >= 13 {
		return op.s.opts.Replicas.TopicByID(requested.TopicID), kerr.UnknownTopicID
	}
	return op.s.opts.Replicas.Topic(requested.Name), kerr.UnknownTopicOrPartition
}

// partitionIn returns the metadata of a requested partition, or nil.
func (op *produceOp) partitionIn(im *meta.Image, requested *wire.ProduceTopic, index int32) *meta.Partition {
	if op.r.Header.APIVersion >= 13 {
		return im.TopicByID(requested.TopicID).Partition(index)
	}
	return im.TopicBytes(requested.Name).Partition(index)
}

// acks returns the acknowledgement that the request's batches wait for. A request with acks=0 also stays open until the
// leader has stored its batches. That applies backpressure to a producer that is faster than the disk.
func (op *produceOp) acks() replication.Acks {
	if op.req.Acks == int16(replication.AcksAll) {
		return replication.AcksAll
	}
	return replication.AcksLeader
}

// checkAndAppend validates and appends one batch, or returns false if that has to wait and the op may not block.
func (op *produceOp) checkAndAppend(t *replica.Topic, p *replication.Partition, in *wire.ProducePartition, slot int) bool {
	defer op.checker.Release() // ends the checks that checkWritable has begun
	res := &op.results[slot]
	// Validate the batch, unless the call on the event loop has done so.
	b := op.checked.forSlot(slot)
	if b == nil {
		var err error
		b, err = op.check(t, in, res)
		if err == segment.ErrWouldBlock {
			return false // the next call, off the event loop, validates the batch
		} else if err != nil {
			res.refuse(p, err)
			return true
		}
	}
	// Count the acknowledgement before the append, because it can arrive before the append returns.
	op.pending.Add(1)
	info, err := op.append(p, b, slot)
	if replication.MustWait(err) && op.mayBlock {
		info, err = op.appendWhenPossible(p, b, slot, err)
	}
	if err != nil {
		op.pending.Add(-1) // this goroutine's own count keeps it above zero
		if replication.MustWait(err) && !op.mayBlock {
			op.checked = checkedBatch{slot, b} // for the next call, off the event loop
			return false
		}
		res.refuse(p, err)
		return true
	}
	res.partition = p
	res.baseOffset, res.logStart = info.BaseOffset, info.LogStartOffset
	// An idempotent producer has repeated a stored batch. It gets the original's offset and time, and is not counted
	// again.
	if info.Duplicate {
		res.appendTimeMs = info.AppendTimeMs
		return true
	}
	if b.IsLogAppendTime() {
		res.appendTimeMs = b.MaxTimestamp()
	}
	op.s.produceStats.batches.Add(1)
	op.s.produceStats.records.Add(int64(b.Count()))
	op.s.produceStats.bytes.Add(int64(len(b)))
	op.s.opts.Traffic.Produced(p.Topic, &t.Produced, int(b.Count()), len(b))
	op.r.NoteTopic(p.Topic)
	return true
}

// append makes one attempt to append a validated batch.
func (op *produceOp) append(p *replication.Partition, b batch.Batch, slot int) (segment.AppendInfo, error) {
	if b.IsTransactional() {
		return op.appendInTxn(p, b, slot)
	}
	return op.appendWithRules(p, b, segment.TxnRules{}, slot)
}

// checkWritable refuses writes to internal topics, and to mirrored topics, which are copies from another cluster. For any other
// topic it has op.checker begin the checks of a batch.
//
// Kafka lets the client ID __admin_client write to internal topics. This broker does not, because any client can claim that ID.
func (op *produceOp) checkWritable(t *replica.Topic) error {
	cfg := t.Config()
	// The log of a mirrored topic would refuse the append too, but that is too late for a transactional batch, which is
	// verified first. The verification would compare the batch's producer with unrelated producers, which were copied from
	// the source cluster.
	if refusal := t.Refusal(); refusal.RefusesAll() {
		return refusal.Err
	}
	if name := t.Name(); len(name) > 2 && name[:2] == "__" { // only such a name can be that of an internal topic
		if m := op.s.opts.Metadata.Image().Topic(name); m != nil && m.Internal {
			return kerr.InvalidTopicException
		}
	}
	return op.checker.Begin(Append{Topic: t.Name(), Config: cfg, Arrived: op.r.Arrived})
}

// maxShortReplyPartitions is the most partitions that a response may have to count as a short task of the event loop. Larger
// responses take turns with the tasks of other users.
const maxShortReplyPartitions = 16

// Appended implements replication.Acker. Its caller is usually the writer of a log dir or the reader of a replication
// stream. The acknowledgements of all connections pass through those goroutines, so Appended does not build the response
// itself. It posts the op to the event loop, which calls Run.
func (op *produceOp) Appended(slot int, err error) {
	if err != nil {
		op.results[slot].ackErr = err
	}
	if op.pending.Add(-1) == 0 {
		op.endedAt = time.Since(op.r.Arrived)
		if max(len(op.results), len(op.req.Topics)) <= maxShortReplyPartitions {
			op.r.Conn.PostShort(op)
		} else {
			op.r.Conn.Post(op)
		}
	}
}

// Run implements server.Task. It sends the response on the event loop, after Appended has posted the op.
func (op *produceOp) Run() { op.finish() }

// Stored implements replication.StoreObserver. It notes when this broker's own log stored a batch that still has to be
// replicated.
func (op *produceOp) Stored(slot int) { op.results[slot].storedAt = time.Since(op.r.Arrived) }

// splitWaitPhases divides the wait for acknowledgements into a disk phase and a replication phase, for the request's timing
// statistics. The replication phase begins when this broker has stored the last batch.
func (op *produceOp) splitWaitPhases() {
	var lastStoredAt time.Duration
	for i := range op.results {
		res := &op.results[i]
		if res.ackErr != nil && res.storedAt == 0 {
			return // the batch was never stored
		}
		lastStoredAt = max(lastStoredAt, res.storedAt)
	}
	if lastStoredAt > 0 {
		op.r.EnterAt(server.PhaseReplication, lastStoredAt)
	}
}

// release decrements op.pending, and sends the response if that brings it to zero. The op must not be used afterwards.
func (op *produceOp) release() {
	if op.pending.Add(-1) == 0 {
		op.endedAt = time.Since(op.r.Arrived)
		op.finish()
	}
}

// finish sends the response. With acks=0 there is none, and closing the connection is the only way to report an error.
func (op *produceOp) finish() {
	op.s.ackWaits.remove(op)
	op.splitWaitPhases()
	op.r.EnterAt(server.PhaseQueue, op.endedAt) // for the timing statistics: since then the op has only waited for this call
	r := op.r                                   // op.free clears the field
	failed := false
	for i := range op.results {
		res := &op.results[i]
		// With acks=0 a slow acknowledgement is not an error: the batch is in the log, and nothing more was promised.
		harmlessTimeout := op.req.Acks == 0 && res.ackErr == replication.ErrAckTimeout
		if err := res.ackErr; err != nil && !harmlessTimeout {
			*res = produceResult{err: ErrorCode(err), baseOffset: -1, appendTimeMs: -1, logStart: -1, message: err.Error()}
		}
		r.CountError(res.err)
		failed = failed || res.err != 0
	}
	switch {
	case op.req.Acks != 0:
		part := op.encode()
		op.free()
		r.Reply(part)
	case failed:
		op.free()
		r.Fail("produce with acks=0 failed")
	default:
		op.free()
		r.ReplyNothing()
	}
}

// free returns the op to the pool.
func (op *produceOp) free() {
	clear(op.results)
	op.results = op.results[:0]
	op.r = nil
	op.checked = checkedBatch{}
	op.current = producedTopic{}
	op.refusal = nil
	op.verifications = nil
	op.timedOutDir = nil
	op.checker.Reset()
	op.s.produceOps.Put(op)
}
