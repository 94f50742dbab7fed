package producer

import (
	"errors"
	"fmt"
	"maps"
	"math"

	"millrace/net/wait"
	"millrace/segment/batch"
)

// Reasons for refusing a batch. Check wraps them with the producer ID, epochs and sequences involved.
var (
	// ErrOutOfOrderSequence means that a batch neither follows nor repeats the producer's previous batches.
	ErrOutOfOrderSequence = errors.New("out of order sequence")
	// ErrInvalidProducerEpoch means that the producer has been fenced by a newer epoch.
	ErrInvalidProducerEpoch = errors.New("invalid producer epoch")
	// ErrInvalidTxnState means that a non-transactional batch arrived while the producer has an open transaction.
	ErrInvalidTxnState = errors.New("invalid transaction state")
	// ErrCoordinatorFenced means that a marker came from a transaction coordinator that has been replaced.
	ErrCoordinatorFenced = errors.New("transaction coordinator fenced")
)

// maxProducers limits the state of one log to about 30 MB, because clients can invent producer IDs. Beyond the limit,
// the least recently active producer is evicted as if it had expired.
const maxProducers = 100_000

// State is the producer state of one log. A leader calls Check before it appends a batch. Every replica calls Update for
// each batch that it has appended or replays.
type State struct {
	expirationMs int64
	producers    map[int64]*producer
	// byAge is the list of producers, ordered by the time of the last append, oldest first.
	byAge wait.List[producer, *producer]
	// openTxns holds the open transactions in order of their first offset.
	openTxns []openTxn
	// endedTxns holds transactions that have a marker, but hold back the last stable offset until the high watermark passes
	// that marker. They are in offset order. See FirstUnstable.
	endedTxns []endedTxn
	// abortsEnd is the offset after the last abort marker, or 0 if there is none. It stays when producers are removed. If a
	// snapshot lacks the value, it is abortsUnknown until the next Update. See AbortsEnd.
	abortsEnd int64
	// guards holds, by producer ID, the transactions that are being verified with their coordinator. See Guard.
	guards map[int64]*Guard
	// expectedRetries holds, by producer ID, the batch that an unknown producer must retry before any other. See Expect.
	expectedRetries map[int64]expectedRetry
	// budget bounds the producers of all logs of the node, and may be nil.
	budget *Budget
	// len(producers) and len(expectedRetries), as they were last reported to the budget.
	reportedProducers, reportedRetries int
}

// expectedRetry identifies a batch that was refused for a transient reason, and that its producer will therefore retry.
type expectedRetry struct {
	sequence int32 // the base sequence
	epoch    int16
	atMs     int64 // when the batch was refused
}

// State.expectedRetries holds at most maxExpected entries. The limit falls to minExpected while all logs of the node together
// have many entries (see expectedFull). When the limit is reached, all entries are dropped.
const (
	maxExpected = 10_000
	minExpected = 8
)

// Info describes one producer, for DescribeProducers.
type Info struct {
	ProducerID            int64
	ProducerEpoch         int32
	LastSequence          int32 // -1: none
	LastTimestamp         int64
	CoordinatorEpoch      int32 // -1: none
	CurrentTxnStartOffset int64 // -1: none
}

// New returns an empty State. Expire removes producers that have been idle for expirationMs milliseconds and have no
// open transaction.
func New(expirationMs int64) *State {
	return &State{expirationMs: expirationMs, producers: make(map[int64]*producer)}
}

// SetExpiration changes the idle time after which Expire removes a producer.
func (s *State) SetExpiration(ms int64) { s.expirationMs = ms }

// Len returns the number of producers.
func (s *State) Len() int { return len(s.producers) }

// Check decides whether a validated batch may be appended, without changing the state. If b is a retry, dup describes
// the original batch and is valid until the next Update. A batch without a producer ID always passes.
func (s *State) Check(b batch.Batch) (dup *Entry, err error) {
	id := b.ProducerID()
	if id < 0 {
		return nil, nil
	}
	p := s.producers[id]
	if p == nil {
		// An unknown producer may start at any sequence, unless Expect has recorded a batch of this epoch to be retried.
		e, ok := s.expectedRetries[id]
		awaitsRetry := ok && !b.IsControl() && e.epoch == b.ProducerEpoch()
		if awaitsRetry && e.sequence != b.BaseSequence() {
			return nil, fmt.Errorf("%w: producer %d: sequence %d, but sequence %d must be retried first",
				ErrOutOfOrderSequence, id, b.BaseSequence(), e.sequence)
		}
		return nil, nil
	}
	epoch := b.ProducerEpoch()
	if b.IsControl() {
		return nil, p.checkMarker(b)
	}
	seq := b.BaseSequence()
	// Look for a duplicate first, because a retry would fail the check of the sequence.
	if epoch == p.epoch {
		if e := p.find(seq, b.LastSequence()); e != nil {
			return e, nil
		}
	}
	if err := p.checkSequence(epoch, seq); err != nil {
		return nil, err
	}
	if p.txnFirstOffset >= 0 && !b.IsTransactional() {
		return nil, fmt.Errorf("%w: producer %d: non-transactional batch in the transaction open since offset %d",
			ErrInvalidTxnState, id, p.txnFirstOffset)
	}
	return nil, nil
}

// CheckFirst is an additional check for a log that has never held a record. No producer state can have expired or been
// deleted there, so a first sequence above 0 means that b has overtaken an earlier batch. Appending b would make the
// retry of that batch fail for good. Kafka has the same rule from version 4.5 (KAFKA-15591).
func CheckFirst(b batch.Batch) error {
	if b.ProducerID() < 0 || b.IsControl() || b.BaseSequence() <= 0 {
		return nil
	}
	return fmt.Errorf("%w: producer %d: sequence %d on a partition that was never written, expected 0",
		ErrOutOfOrderSequence, b.ProducerID(), b.BaseSequence())
}

// Expect records that b passed Check but could not be appended for a transient reason, so that the producer will retry b.
//
// An unknown producer may start at any sequence. A batch that was pipelined behind b would thus be accepted as the producer's
// first, and the retry of b would be out of order. After Expect, Check refuses the producer's other batches of that epoch
// until b is appended. Expect does nothing for a known producer, whose batches must continue the sequence anyway.
func (s *State) Expect(b batch.Batch, nowMs int64) {
	if s.producers[b.ProducerID()] == nil {
		s.ExpectAfterReset(b, nowMs)
	}
}

// ExpectAfterReset is like Expect, but records b even if its producer ID is known.
//
// It is for a mirrored topic, which is a copy of a topic in another cluster. Its log refuses all local producers until a
// batch.ResetMarker is appended, which makes the State forget all producers. An ID that is known until then belongs to a
// producer of the source cluster, so the local producer with that ID will be unknown when it retries.
func (s *State) ExpectAfterReset(b batch.Batch, nowMs int64) {
	id := b.ProducerID()
	if id < 0 || b.IsControl() {
		return
	}
	if s.expectedRetries == nil || s.expectedFull() {
		s.expectedRetries = map[int64]expectedRetry{} // at the limit, this drops all entries
	}
	s.expectedRetries[id] = expectedRetry{sequence: b.BaseSequence(), epoch: b.ProducerEpoch(), atMs: nowMs}
	s.reportExpectedCount(len(s.expectedRetries))
}

// checkSequence returns an error unless a batch with this epoch and base sequence may be the producer's next.
func (p *producer) checkSequence(epoch int16, seq int32) error {
	switch {
	case epoch < p.epoch:
		return p.fenced(epoch)
	case epoch > p.epoch:
		if seq != 0 {
			return fmt.Errorf("%w: producer %d: sequence %d in new epoch %d (current is %d), expected 0",
				ErrOutOfOrderSequence, p.id, seq, epoch, p.epoch)
		}
		return nil
	}
	last := p.lastSequence()
	wrapsAround := last == math.MaxInt32 && seq == 0
	if seq == last+1 || wrapsAround {
		return nil
	}
	return fmt.Errorf("%w: producer %d: sequence %d follows %d", ErrOutOfOrderSequence, p.id, seq, last)
}

// fenced returns the error for a batch of an earlier epoch.
func (p *producer) fenced(epoch int16) error {
	return fmt.Errorf("%w: producer %d: epoch %d, current is %d", ErrInvalidProducerEpoch, p.id, epoch, p.epoch)
}

// checkMarker returns an error if the transaction marker b has an outdated producer epoch or coordinator epoch.
func (p *producer) checkMarker(b batch.Batch) error {
	if b.ProducerEpoch() < p.epoch {
		return fmt.Errorf("%w: producer %d: marker of epoch %d, current is %d",
			ErrInvalidProducerEpoch, p.id, b.ProducerEpoch(), p.epoch)
	}
	if m, ok := b.Marker(); ok && m.CoordinatorEpoch < p.coordinatorEpoch {
		return fmt.Errorf("%w: producer %d: coordinator epoch %d, current is %d",
			ErrCoordinatorFenced, p.id, m.CoordinatorEpoch, p.coordinatorEpoch)
	}
	return nil
}

// Update applies a batch that was appended at baseOffset or is being replayed from the log. It refuses nothing. nowMs
// is the broker's clock. If b is a marker that ends a transaction, Update returns that transaction and true.
func (s *State) Update(b batch.Batch, baseOffset, nowMs int64) (done CompletedTxn, ok bool) {
	if s.abortsEnd == abortsUnknown {
		// The state comes from a snapshot that did not say where the last abort marker is. b is the first batch after
		// that snapshot, so all abort markers so far are below baseOffset.
		s.abortsEnd = baseOffset
	}
	id := b.ProducerID()
	if id < 0 {
		if b.IsResetMarker() {
			s.reset(baseOffset)
		}
		return CompletedTxn{}, false
	}
	if b.IsControl() {
		return s.updateMarker(b, baseOffset, nowMs)
	}
	p := s.touch(id, b.ProducerEpoch(), nowMs)
	delta := b.LastOffsetDelta()
	p.add(newEntry(b.LastSequence(), baseOffset+int64(delta), delta, b.MaxTimestamp()))
	p.lastTimestampMs = b.MaxTimestamp()
	if b.IsTransactional() && p.txnFirstOffset < 0 {
		p.txnFirstOffset = baseOffset
		s.openTxns = append(s.openTxns, openTxn{firstOffset: baseOffset, producerID: id})
		delete(s.guards, id) // the batches of an open transaction need no verification
	}
	return CompletedTxn{}, false
}

// reset forgets all producers at a batch.ResetMarker (see ExpectAfterReset). The writer of the marker has already aborted the
// open transactions, or deleted their records, so any that are still listed as open simply end at the marker.
func (s *State) reset(markerOffset int64) {
	for len(s.openTxns) > 0 {
		s.closeTxn(s.producers[s.openTxns[0].producerID], markerOffset)
	}
	for s.byAge.First != nil {
		s.forget(s.byAge.First)
	}
}

// updateMarker is Update for a control batch.
func (s *State) updateMarker(b batch.Batch, baseOffset, nowMs int64) (done CompletedTxn, ok bool) {
	m, isMarker := b.Marker()
	if !isMarker { // another kind of control record, or a batch that compaction has emptied
		return CompletedTxn{}, false
	}
	p := s.touch(b.ProducerID(), b.ProducerEpoch(), nowMs)
	p.coordinatorEpoch = m.CoordinatorEpoch
	p.lastTimestampMs = b.MaxTimestamp()
	if p.txnFirstOffset < 0 { // the producer has no open transaction in this log
		return CompletedTxn{}, false
	}
	done = CompletedTxn{ProducerID: p.id, FirstOffset: p.txnFirstOffset, LastOffset: baseOffset, Aborted: !m.Commit}
	if done.Aborted {
		s.abortsEnd = baseOffset + 1
	}
	s.closeTxn(p, baseOffset)
	return done, true
}

// touch returns the producer, creating it if necessary, and marks it as the most recently active. It also sets the
// producer's epoch, and a change of epoch drops the remembered batches.
func (s *State) touch(id int64, epoch int16, nowMs int64) *producer {
	p := s.producers[id]
	if p == nil {
		delete(s.expectedRetries, id) // only an unknown producer has an expected retry
		s.reportExpectedCount(len(s.expectedRetries))
		s.makeRoom(nowMs) // may evict another producer
		p = &producer{id: id, epoch: epoch, coordinatorEpoch: -1, lastTimestampMs: -1, txnFirstOffset: -1}
		s.producers[id] = p
		s.reportProducerCount(len(s.producers))
		s.byAge.Push(p)
	} else if p != s.byAge.Last {
		s.byAge.Remove(p)
		s.byAge.Push(p)
	}
	p.setEpoch(epoch)
	p.lastAppendMs = nowMs
	return p
}

func (s *State) forget(p *producer) {
	s.byAge.Remove(p)
	delete(s.producers, p.id)
	s.reportProducerCount(len(s.producers))
}

// forgetOldest evicts the least recently active producer that has no open transaction, and reports whether there
// was one.
func (s *State) forgetOldest() bool {
	for p := s.byAge.First; p != nil; p = p.Next {
		if p.txnFirstOffset < 0 {
			s.forget(p)
			return true
		}
	}
	return false
}

// Expire removes the producers that have been idle for the expiration time, except those with an open transaction. It
// also drops expected retries of that age, and evicts producers that exceed the log's share of the Budget.
func (s *State) Expire(nowMs int64) {
	maps.DeleteFunc(s.expectedRetries, func(_ int64, e expectedRetry) bool { return nowMs-e.atMs >= s.expirationMs })
	if len(s.expectedRetries) == 0 {
		s.expectedRetries = nil // an emptied map would keep its memory
	}
	s.reportExpectedCount(len(s.expectedRetries))
	for p := s.byAge.First; p != nil && nowMs-p.lastAppendMs >= s.expirationMs; {
		next := p.Next
		if p.txnFirstOffset < 0 {
			s.forget(p)
		}
		p = next
	}
	for s.evictTowardsShare(nowMs) {
		// Each call evicts one producer.
	}
}

// evictTowardsShare evicts one producer if the log has too many for its share of the Budget, and reports whether it did. Idle
// producers go first. An active producer goes only while all logs together have at least evictFactor times as many
// producers as the Budget allows.
func (s *State) evictTowardsShare(nowMs int64) bool {
	if s.evictIdle(nowMs) {
		return true
	}
	if !s.overShare(evictFactor) {
		return false
	}
	return s.forgetOldest()
}

// Producers describes all producers, the least recently active first.
func (s *State) Producers() []Info {
	infos := make([]Info, 0, len(s.producers))
	for p := s.byAge.First; p != nil; p = p.Next {
		infos = append(infos, Info{
			ProducerID:            p.id,
			ProducerEpoch:         int32(p.epoch),
			LastSequence:          p.lastSequence(),
			LastTimestamp:         p.lastTimestampMs,
			CoordinatorEpoch:      p.coordinatorEpoch,
			CurrentTxnStartOffset: p.txnFirstOffset,
		})
	}
	return infos
}

// Below returns a copy of the state without the batches at or above offset, and without transactions. It is for a new log
// that begins at offset, as when a replica moves to another log dir. That log completes the state by applying
// those batches. offset must not be above the last stable offset.
func (s *State) Below(offset int64) *State {
	below := New(s.expirationMs)
	for p := s.byAge.First; p != nil; p = p.Next {
		copied := *p // Push overwrites the copied list links
		copied.txnFirstOffset = -1
		// Drop the remembered batches that end at or above offset. The newest batch is the last in the array.
		for copied.batchCount > 0 && copied.batches[copied.batchCount-1].LastOffset >= offset {
			copied.batchCount--
		}
		// Leave out a producer that has lost all its remembered batches, because its last sequence below offset is
		// unknown. Keep a producer that had none, such as after a marker with a new epoch.
		if copied.batchCount > 0 || p.batchCount == 0 {
			below.producers[copied.id] = &copied
			below.byAge.Push(&copied)
		}
	}
	return below
}

// LargestID returns the largest producer ID, or -1 if there is none. The broker allocates new IDs above the result.
// LargestID ignores the upper half of the ID range: such IDs were invented by a client, and allocating above them could
// exhaust the range.
func (s *State) LargestID() int64 {
	largest := int64(-1)
	for id := range s.producers {
		if id < math.MaxInt64/2 {
			largest = max(largest, id)
		}
	}
	return largest
}

// LastRecord locates the last batches that a producer has in the log, so that compaction can keep them.
type LastRecord struct {
	ProducerID    int64
	LastOffset    int64 // the last offset of its last data batch in its current epoch; -1 if it has only a marker
	OldestOffset  int64 // the last offset of the oldest batch whose retry is still recognized; -1 if LastOffset is -1
	ProducerEpoch int16
}

// NeedsDataBatch reports whether the header of b must stay in the log, so that a replica can rebuild the producer's
// state. b is a data batch of this producer below the last stable offset. The last batch is needed to continue the
// sequence, and the other remembered batches to recognize retries. A transactional b belongs to a transaction that has
// ended and is not retried, so it is needed only if it is the last batch.
func (r LastRecord) NeedsDataBatch(b batch.Batch) bool {
	if b.IsTransactional() {
		return b.LastOffset() == r.LastOffset
	}
	return r.OldestOffset <= b.LastOffset() && b.LastOffset() <= r.LastOffset
}

// LastRecords appends the last record of each producer to dst. Compaction keeps the batches of these records, so that
// the producer state can be rebuilt from the log.
func (s *State) LastRecords(dst []LastRecord) []LastRecord {
	for p := s.byAge.First; p != nil; p = p.Next {
		r := LastRecord{ProducerID: p.id, LastOffset: -1, OldestOffset: -1, ProducerEpoch: p.epoch}
		if p.batchCount > 0 {
			r.LastOffset, r.OldestOffset = p.batches[p.batchCount-1].LastOffset, p.batches[0].LastOffset
		}
		dst = append(dst, r)
	}
	return dst
}
