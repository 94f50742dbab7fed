package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wait"
	"millrace/net/wire"
	"millrace/segment/batch"
)

const (
	// maxBatchBytes is within the default max.message.bytes. A batch that a topic refuses as too large is halved.
	maxBatchBytes = 1 << 20
	// replicationTimeout is how long a leader waits for its followers before the batch is sent again.
	replicationTimeout   = 10 * time.Second
	produceRetryInterval = 100 * time.Millisecond
)

// produceQueue has the records of one partition that have no result yet.
type produceQueue struct {
	partition  int32
	waiting    []int // indexes of records
	maxRecords int   // of a batch

	batch batch.Batch // the first waiting records; nil until it is built
	sent  bool        // an attempt may have written batch
	err   error       // of the last attempt
}

// produceCall is one run of Produce.
type produceCall struct {
	Report
	client   *kgo.Client
	topic    Topic
	identity producerIdentity
	now      time.Time
	records  []kgo.Record
	queues   map[int32]*produceQueue
	builder  *batch.Builder
}

// run returns when every record has a result.
func (c *produceCall) run(ctx context.Context) {
	c.builder = batch.NewBuilder()
	var err error
	for err == nil && len(c.queues) > 0 {
		err = c.round(ctx)
	}
	for _, q := range c.queues {
		if ctx.Err() != nil {
			c.fail(q, cmp.Or(q.err, err))
		} else {
			c.fail(q, err)
		}
	}
}

// round sends one batch of each queue. An error ends the call.
func (c *produceCall) round(ctx context.Context) error {
	if err := cmp.Or(ctx.Err(), c.identity.advance(ctx, c.client)); err != nil {
		return err
	}
	byLeader := map[int32]*exchange{}
	for _, q := range c.queues {
		leader := c.topic.Leaders[q.partition]
		if leader < 0 {
			q.err = kerr.LeaderNotAvailable
			continue
		}
		if q.batch == nil {
			c.build(q)
		}
		if byLeader[leader] == nil {
			byLeader[leader] = &exchange{}
		}
		byLeader[leader].queues = append(byLeader[leader].queues, q)
	}
	var exchanges sync.WaitGroup
	for leader, e := range byLeader {
		exchanges.Go(func() { e.send(ctx, c.client.Broker(int(leader)), c.topic) })
	}
	exchanges.Wait()
	for _, e := range byLeader {
		c.receive(e)
	}
	for _, q := range c.queues {
		if q.err != nil {
			return c.findLeaders(ctx)
		}
	}
	return nil
}

func (c *produceCall) findLeaders(ctx context.Context) error {
	if !wait.Sleep(ctx.Done(), produceRetryInterval) {
		return ctx.Err()
	}
	t, err := LookUp(ctx, c.client, c.topic.Name, 0)
	switch {
	case IsTemporary(err) && !errors.Is(err, kerr.UnknownTopicOrPartition):
		return nil
	case err != nil:
		return err
	case len(t.Leaders) < len(c.topic.Leaders):
		return fmt.Errorf("topic %s was deleted and created with fewer partitions: %w", t.Name, kerr.UnknownTopicID)
	}
	c.topic = t
	return nil
}

func (c *produceCall) build(q *produceQueue) {
	var headers []batch.Header
	b := c.builder
	b.Reset()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = c.identity.id, c.identity.epoch, 0
	for _, i := range q.waiting[:min(q.maxRecords, len(q.waiting))] {
		r := &c.records[i]
		if b.Len() > 0 && b.Size()+len(r.Key)+len(r.Value) > maxBatchBytes {
			break
		}
		headers = headers[:0]
		for _, h := range r.Headers {
			headers = append(headers, batch.Header(h))
		}
		b.Add(cmp.Or(r.Timestamp, c.now).UnixMilli(), r.Key, r.Value, headers...)
	}
	q.batch, _ = b.Build(nil) // cannot fail for a few uncompressed records
}

// exchange is a request to one leader and its response.
type exchange struct {
	queues []*produceQueue
	resp   *kmsg.ProduceResponse
	err    error
}

func (e *exchange) send(ctx context.Context, leader *kgo.Broker, t Topic) {
	topic := kmsg.ProduceRequestTopic{Topic: t.Name, TopicID: t.ID}
	for _, q := range e.queues {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: q.partition, Records: q.batch})
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.Topics = -1, int32(replicationTimeout.Milliseconds()), []kmsg.ProduceRequestTopic{topic}
	e.resp, e.err = req.RequestWith(ctx, leader)
}

func (c *produceCall) receive(e *exchange) {
	if e.err != nil {
		op, _ := errors.AsType[*net.OpError](e.err)
		for _, q := range e.queues {
			q.err, q.sent = e.err, q.sent || op == nil || op.Op != "dial"
		}
		return
	}
	c.Throttle = max(c.Throttle, time.Duration(e.resp.ThrottleMillis)*time.Millisecond)
	for _, t := range e.resp.Topics {
		for i, p := range t.Partitions {
			if q := c.queues[p.Partition]; q != nil && q.batch != nil {
				c.receivePartition(q, &t.Partitions[i])
			}
		}
	}
}

func (c *produceCall) receivePartition(q *produceQueue, p *kmsg.ProduceResponseTopicPartition) {
	count := int(q.batch.Count())
	code := kerr.ErrorForCode(p.ErrorCode)
	switch q.err = withMessage(code, p); code {
	case nil:
		for n, i := range q.waiting[:count] {
			c.Results[i] = Result{Partition: q.partition, Offset: p.BaseOffset + int64(n)}
		}
		if q.waiting, q.batch, q.sent = q.waiting[count:], nil, false; len(q.waiting) == 0 {
			delete(c.queues, q.partition)
		}
		return
	case kerr.MessageTooLarge, kerr.RecordListTooLarge:
		if count > 1 && !q.sent {
			q.maxRecords, q.batch, q.err = count/2, nil, nil
			return
		}
	case kerr.NotLeaderForPartition, kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.KafkaStorageError, kerr.UnknownServerError:
		q.sent = true // a leader also returns these after it has appended
	case kerr.InvalidProducerEpoch, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidTxnState:
		c.identity = exhausted // another client has used the producer ID
	}
	if !kerr.IsRetriable(code) || code == kerr.CorruptMessage {
		c.fail(q, q.err)
	}
}

// RefusalMessage returns the broker's reason for the error of a partition, or nil.
func RefusalMessage(p *kmsg.ProduceResponseTopicPartition) *string {
	if len(p.ErrorRecords) > 0 {
		return cmp.Or(p.ErrorRecords[0].ErrorMessage, p.ErrorMessage)
	}
	return p.ErrorMessage
}

func withMessage(code error, p *kmsg.ProduceResponseTopicPartition) error {
	message := RefusalMessage(p)
	if code == nil || message == nil {
		return code
	}
	if code == kerr.PolicyViolation { // its description speaks of the request's parameters, and would only mislead
		return &wire.Error{Code: code, Message: *message}
	}
	return fmt.Errorf("%s: %w", *message, code)
}

// fail gives a result to all records of a queue.
func (c *produceCall) fail(q *produceQueue, err error) {
	for n, i := range q.waiting {
		r := Result{Outcome: Refused, Partition: q.partition, Err: err}
		if q.batch != nil && n >= int(q.batch.Count()) {
			r.Err = kerr.OperationNotAttempted
		} else if q.sent {
			r.Outcome = Unknown
		}
		c.Results[i] = r
	}
	delete(c.queues, q.partition)
}
