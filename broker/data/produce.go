package data

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/replica"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
)

// produceCounters are totals since start, for metrics.
type produceCounters struct {
	requests, batches, records, bytes, rejected atomic.Int64
}

// produceOp is one Produce request from begin to reply. It is pooled: it belongs
// to the request until finish has encoded the answer.
type produceOp struct {
	s         *Service
	r         *server.Request
	req       wire.ProduceRequest
	results   []produceResult // one for each partition of the request, in its order
	appended  int             // how many of them are decided
	explained int             // records in them that have an error of their own
	checked   checkedBatch
	names     []byte // the topics' names, once the frame is given back

	waits bool // begin may wait for memory, or until a log takes appends

	// pending counts appends that are not yet acknowledged, plus one while begin
	// still walks the request. Whoever brings it to zero finishes.
	pending atomic.Int32
}

// checkedBatch is a batch that passed its check and had to wait: its stamps may be in place already, which another check of what
// arrived would take for damage.
type checkedBatch struct {
	slot  int // in results: it is for that partition only
	batch batch.Batch
}

// of returns the batch if it is that of the slot, else nil.
func (c *checkedBatch) of(slot int) batch.Batch {
	if c.slot != slot {
		return nil
	}
	return c.batch
}

// produceResult is the answer for one partition. Its slot is written by begin, and
// err once more by the acknowledgement; pending orders the two before finish.
type produceResult struct {
	err          int16
	baseOffset   int64
	appendTimeMs int64
	logStart     int64
	message      string
	records      []batch.RecordError
	lost         error // the append was taken, and will never be acknowledged; set by Appended
}

var produceOps = sync.Pool{New: func() any { return new(produceOp) }}

// BeginProduce starts a Produce request. Without wait it runs on the connection's
// event loop, and answers false if a batch needs work that does not belong there
// (recompression, decompression), or has to wait for memory or for a log that takes
// no appends now: the caller then calls again with wait on another goroutine, which
// goes on from there.
//
// The batches are checked, given their offsets and copied to the log before it
// returns; the reply goes out when the last of them counts as written.
func (s *Service) BeginProduce(r *server.Request, wait bool) bool {
	op, begun := r.State.(*produceOp)
	if !begun {
		op = produceOps.Get().(*produceOp)
		op.s, op.r = s, r
		if err := wire.Guard(func() error { return op.req.Decode(r.Header.APIVersion, r.Body) }); err != nil {
			s.badRequests.Malformed(r, err)
			op.free()
			r.Fail("malformed Produce request: " + err.Error())
			return true
		}
		op.begin()
		r.State = op
	}
	op.waits = wait
	if !op.appendAll() {
		return false
	}
	op.keepNames()
	r.FreeFrame()
	if op.pending.Add(-1) == 0 {
		op.finish()
	}
	return true
}

// begin makes room for the results.
func (op *produceOp) begin() {
	op.s.produced.requests.Add(1)
	n := 0
	for i := range op.req.Topics {
		n += len(op.req.Topics[i].Partitions)
	}
	if cap(op.results) < n {
		op.results = make([]produceResult, n)
	}
	op.results, op.appended, op.explained = op.results[:n], 0, 0
	op.pending.Store(1)
}

// keepNames moves the names that the answer repeats out of the frame, and forgets
// the rest of it.
func (op *produceOp) keepNames() {
	op.names = op.names[:0]
	for i := range op.req.Topics {
		op.names = append(op.names, op.req.Topics[i].Name...)
	}
	at := 0
	for i := range op.req.Topics {
		t := &op.req.Topics[i]
		n := len(t.Name)
		t.Name = op.names[at : at+n]
		at += n
		for j := range t.Partitions {
			t.Partitions[j].Records = nil
		}
	}
	op.req.TransactionalID = nil
}

// topic resolves a topic of the request: by id from version 13 on, by name before.
func (op *produceOp) topic(t *wire.ProduceTopic) (*replica.Topic, *kerr.Error) {
	if op.r.Header.APIVersion >= 13 {
		if x := op.s.replicas.TopicByID(t.TopicID); x != nil {
			return x, nil
		}
		return nil, kerr.UnknownTopicID
	}
	if x := op.s.replicas.Topic(t.Name); x != nil {
		return x, nil
	}
	return nil, kerr.UnknownTopicOrPartition
}

// beingMade says that the metadata know a topic that cannot be asked for yet.
func (op *produceOp) beingMade(t *wire.ProduceTopic) bool {
	if op.r.Header.APIVersion >= 13 {
		return op.s.metadata.Image().TopicByID(t.TopicID) != nil
	}
	return op.s.metadata.Image().TopicBytes(t.Name) != nil
}

// beingAdded says the same of a partition.
func (op *produceOp) beingAdded(t *replica.Topic, index int32) bool {
	m := op.s.metadata.Image().TopicByID(t.ID())
	return m != nil && index >= 0 && int(index) < len(m.Partitions)
}

// awaitMade waits until there says that what the metadata know can be asked for. The change may not have begun to be applied.
func (op *produceOp) awaitMade(there func() bool) {
	for time.Since(op.r.Arrived) < memoryPatience {
		changed := op.s.replicas.Changed()
		if there() {
			return
		}
		select {
		case <-changed:
		case <-time.After(memoryPatience - time.Since(op.r.Arrived)):
		}
	}
}

// appendAll appends each batch of the request in order, from where it ended the last time, and notes the outcome. False: the next
// one has to wait, which is not allowed here.
func (op *produceOp) appendAll() bool {
	k := 0
	for i := range op.req.Topics {
		t := &op.req.Topics[i]
		x, unknown := op.topic(t)
		if unknown != nil && op.beingMade(t) {
			// Refused, it would come again behind the next batch of its producer, which would be taken by then.
			if !op.waits {
				return false
			}
			op.awaitMade(func() bool {
				x, unknown = op.topic(t)
				return unknown == nil
			})
		}
		for j := range t.Partitions {
			if k < op.appended {
				k++
				continue
			}
			res := &op.results[k]
			*res = produceResult{baseOffset: -1, appendTimeMs: -1, logStart: -1}
			switch {
			case op.req.Acks < -1 || op.req.Acks > 1:
				res.err = kerr.InvalidRequiredAcks.Code
			case unknown != nil:
				res.err = unknown.Code
			default:
				if !op.appendOne(x, &t.Partitions[j], k, res) {
					return false
				}
			}
			if res.err != 0 {
				op.s.produced.rejected.Add(1)
				op.logRejected(x, t, t.Partitions[j].Index, res)
			}
			k++
			op.appended = k
		}
	}
	return true
}

// appendOne checks and appends one batch. res.err is set before an acknowledgement
// can arrive, and not touched after a successful append. False: it has to wait, which is not allowed here, and nothing was done.
func (op *produceOp) appendOne(t *replica.Topic, in *wire.ProducePartition, slot int, res *produceResult) bool {
	p, err := t.Lookup(in.Index)
	if err == replica.ErrOpening || err == replica.ErrUnknownPartition && op.beingAdded(t, in.Index) { // as with a topic that is being made
		if !op.waits {
			return false
		}
		op.awaitMade(func() bool {
			p, err = t.Lookup(in.Index)
			return err != replica.ErrOpening && err != replica.ErrUnknownPartition
		})
	}
	if err == nil {
		err = op.mayAppend(t)
	}
	if err != nil {
		res.err = ErrorCode(err)
		return true
	}
	cfg, b := t.Config(), op.checked.of(slot)
	if b == nil {
		if !op.waits && needsCodec(cfg, in.Records) {
			return false
		}
		b, err = op.check(cfg, in, res)
	}
	if err != nil {
		if res.message == "" {
			res.message = err.Error()
		}
		res.refuse(p, err)
		return true
	}
	// With acks=0 the request stays open until the batch is written, too: that is
	// what holds back a producer that is faster than the disk.
	op.pending.Add(1)
	info, err := p.AppendAsLeader(b, op, slot)
	for errors.Is(err, segment.ErrBusy) || errors.Is(err, segment.ErrWouldBlock) {
		if !op.waits {
			op.pending.Add(-1)
			op.checked = checkedBatch{slot, b}
			return false
		}
		if !op.await(p, err) {
			break
		}
		if cfg.LogAppendTime {
			b.SetLogAppendTime(op.s.now().UnixMilli())
		}
		info, err = p.AppendAsLeader(b, op, slot)
	}
	if err != nil {
		op.pending.Add(-1) // begin's own count keeps it above zero
		res.message = err.Error()
		res.refuse(p, err)
		return true
	}
	res.baseOffset, res.logStart = info.BaseOffset, info.LogStartOffset
	if info.Duplicate {
		res.appendTimeMs = info.AppendTimeMs
		return true
	}
	if cfg.LogAppendTime {
		res.appendTimeMs = b.MaxTimestamp()
	}
	op.s.produced.batches.Add(1)
	op.s.produced.records.Add(int64(b.Count()))
	op.s.produced.bytes.Add(int64(len(b)))
	return true
}

// memoryPatience is how long after its arrival a request may wait for memory before batches are refused: clients wait for 30 s,
// by default, and then send everything again.
const memoryPatience = 10 * time.Second

// await waits until the partition may take batches again, which it refused with err. False: it does not, or nobody waits for the
// answer any more.
func (op *produceOp) await(p *replication.Partition, err error) bool {
	left := min(memoryPatience, time.Duration(op.req.TimeoutMs)*time.Millisecond) - time.Since(op.r.Arrived)
	if errors.Is(err, segment.ErrBusy) && (left <= 0 || op.r.Conn.Closed()) {
		return false
	}
	return p.Await(err, left)
}

// adminClientID is the client id Kafka lets write to internal topics.
const adminClientID = "__admin_client"

func (op *produceOp) mayAppend(t *replica.Topic) error {
	if len(t.Name()) > 2 && t.Name()[:2] == "__" && string(op.r.Header.ClientID) != adminClientID {
		if m := op.s.metadata.Image().Topic(t.Name()); m != nil && m.Internal {
			return kerr.InvalidTopicException
		}
	}
	return nil
}

// Appended is called when one batch counts as written, or never will.
func (op *produceOp) Appended(slot int, err error) {
	if err != nil {
		op.results[slot].lost = err // the loop may be at the other fields yet
	}
	if op.pending.Add(-1) == 0 {
		op.finish()
	}
}

// finish sends the reply. With acks=0 there is none: an error closes the
// connection, which is the only way to tell such a producer.
func (op *produceOp) finish() {
	r := op.r
	for i := range op.results {
		if err := op.results[i].lost; err != nil {
			op.results[i] = produceResult{err: ErrorCode(err), baseOffset: -1, appendTimeMs: -1, logStart: -1, message: err.Error()}
		}
	}
	if op.req.Acks == 0 {
		for i := range op.results {
			if op.results[i].err != 0 {
				op.free()
				r.Fail("produce with acks=0 failed")
				return
			}
		}
		op.free()
		r.ReplyNothing()
		return
	}
	part := op.encode()
	op.free()
	r.Reply(part)
}

func (op *produceOp) free() {
	clear(op.results)
	op.results = op.results[:0]
	op.s, op.r, op.checked = nil, nil, checkedBatch{}
	produceOps.Put(op)
}
