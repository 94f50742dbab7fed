package queuemodel

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
	"millrace/tools/client/records"
)

// producer sends each batch once, so that the model learns of every refusal and every unknown outcome.
type producer struct {
	payloads map[int]payload // by ID

	inTransaction bool
	id            int64
	epoch         int16
	sequences     map[int32]int32 // by partition
}

func (p payload) value() []byte { return fmt.Appendf(nil, "%-*d", p.size, p.id) }

func (p payload) keyBytes() []byte {
	if p.key == "" {
		return nil
	}
	return []byte(p.key)
}

func (p payload) headers() (all []batch.Header) {
	add := func(on bool, name string, value any) {
		if on {
			all = append(all, batch.Header{Key: name, Value: fmt.Append(nil, value)})
		}
	}
	add(p.color != "", "color", p.color)
	add(p.priority > 0, "millrace.priority", p.priority)
	add(p.ttlMs > 0, "millrace.ttl.ms", p.ttlMs)
	add(p.delayMs > 0, "millrace.delay.ms", p.delayMs)
	add(p.everyMs > 0, "millrace.cron", fmt.Sprintf("@every %ds", p.everyMs/1000))
	return all
}

// idOf needs only the beginning of a value. It returns 0 for one without an ID.
func idOf(record *kgo.Record) int {
	id, _ := strconv.Atoi(strings.TrimSpace(string(record.Value)))
	return id
}

// identify is idOf for a whole record, whose content it checks.
func (r *runner) identify(record *kgo.Record) int {
	id := idOf(record)
	if p, ok := r.producer.payloads[id]; !ok || string(record.Value) != string(p.value()) || string(record.Key) != p.key {
		r.fail(fmt.Errorf("nobody has sent the record at %s-%d:%d, with the key %q and the value %.30q",
			record.Topic, record.Partition, record.Offset, record.Key, record.Value))
	}
	return id
}

// send repeats a batch that is refused for as long as the queue must have room for it.
func (r *runner) send(jobs []payload, transactional bool) {
	p, partition := &r.producer, jobs[0].partition
	for _, j := range jobs {
		p.payloads[j.id] = j
	}
	if transactional && !p.inTransaction {
		r.beginTransaction()
	}
	res := unknown
	r.eventually(func() error {
		began := r.start()
		base, err := r.produce(jobs, transactional)
		full := errors.Is(err, errFull)
		switch res = unknown; {
		case err == nil:
			res = done
		case full:
			res = refused
		}
		if !full {
			r.trouble(began, err)
		}
		r.note("  %v at offset %d", res, base)
		outcome := res
		at := r.observe(began, func(m *model, at span) error { return m.sent(at, jobs, base, outcome, transactional) })
		if full && r.model.hasRoom(partition, 0, at) {
			return err
		}
		return nil
	})
	r.tally["operations: send, "+res.String()]++
	switch {
	case transactional && res == done:
		p.sequences[partition] += int32(len(jobs))
	case transactional && res == unknown:
		r.endTransaction(false)
	}
}

var errFull = errors.New("the queue is full")

func (r *runner) produce(jobs []payload, transactional bool) (base int64, err error) {
	b, partition := batch.NewBuilder(), jobs[0].partition
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: int32(r.round.patience.Milliseconds())}
	if transactional {
		p := &r.producer
		req.TransactionID = &r.queue
		b.Transactional, b.ProducerID, b.ProducerEpoch, b.BaseSequence = true, p.id, p.epoch, p.sequences[partition]
	}
	for _, j := range jobs { // with a timestamp that must make no job early or expired
		b.Add(now()-distantMs, j.keyBytes(), j.value(), j.headers()...)
	}
	built, err := b.Build(nil)
	if err != nil {
		return -1, err
	}
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: r.queue, TopicID: r.layout.topicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: built}},
	}}
	resp, err := req.RequestWith(r.ctx, r.leader(partition))
	if err != nil {
		return -1, err
	}
	answer := resp.Topics[0].Partitions[0]
	if answer.ErrorCode == kerr.NotEnoughReplicas.Code && strings.Contains(*cmp.Or(answer.ErrorMessage, new("")), errFull.Error()) {
		return -1, errFull
	}
	return answer.BaseOffset, kerr.ErrorForCode(answer.ErrorCode)
}

// beginTransaction gets a new epoch, which aborts an open transaction.
func (r *runner) beginTransaction() {
	r.eventually(func() error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &r.queue, int32((15 * time.Minute).Milliseconds())
		resp, err := req.RequestWith(r.ctx, r.client)
		if err != nil {
			return err
		}
		r.producer = producer{r.producer.payloads, true, resp.ProducerID, resp.ProducerEpoch, map[int32]int32{}}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

func (r *runner) endTransaction(commit bool) {
	p, began := &r.producer, now()
	if !p.inTransaction {
		return
	}
	commit = commit && len(p.sequences) > 0
	r.eventually(func() error {
		req := &kmsg.EndTxnRequest{TransactionalID: r.queue, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
		resp, err := req.RequestWith(r.ctx, r.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	p.inTransaction = false
	r.awaitMarkers()
	r.observe(began, func(m *model, _ span) error { m.transactionEnded(commit); return nil })
	r.tally[map[bool]string{true: "operations: commit", false: "operations: abort"}[commit]]++
}

// awaitMarkers waits until the partitions know that their transactions have ended.
func (r *runner) awaitMarkers() {
	r.eventually(func() error {
		q := records.OffsetQuery{Topic: r.queue, Partitions: r.partitions()}
		ends, err := records.ListOffsets(r.ctx, r.client, q, records.Latest)
		if err != nil {
			return err
		}
		q.ReadCommitted = true
		stable, err := records.ListOffsets(r.ctx, r.client, q, records.Latest)
		for p, end := range ends {
			if err == nil && stable[p] < end {
				return fmt.Errorf("partition %d has an open transaction at offset %d", p, stable[p])
			}
		}
		return err
	})
}
