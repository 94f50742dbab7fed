package records

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AnyPartition as the partition of a record selects one by the key, as Kafka's Java client does. The records of a call
// that have no key go to one partition.
const AnyPartition = -1

// metadataAge is how long it may take until new partitions are used.
const metadataAge = 5 * time.Second

// Outcome is what became of a record.
type Outcome int

const (
	Written Outcome = iota
	Refused         // it is not in the log, and never will be
	Unknown         // it may be in the log
)

// Result describes one record.
type Result struct {
	Outcome   Outcome
	Partition int32
	Offset    int64 // if Written
	Err       error // unless Written
}

// Report describes a call.
type Report struct {
	Results []Result // in the order of the records
	// Throttle is the longest time for which a broker has asked the caller to send nothing.
	Throttle time.Duration
}

// Producer keeps the producer IDs that are not in use. The zero Producer is ready, and safe for concurrent use.
type Producer struct {
	mu   sync.Mutex
	free []producerIdentity
}

// producerIdentity is a producer ID with the last epoch that was used.
type producerIdentity struct {
	id    int64
	epoch int16
}

// exhausted is an identity that must be replaced before its next use.
var exhausted = producerIdentity{epoch: math.MaxInt16 - 1}

// Produce writes records to a topic, and retries until ctx ends. With an error, nothing was written. A record with the
// zero time gets the current one.
func (p *Producer) Produce(ctx context.Context, client *kgo.Client, topic string, rs []kgo.Record) (Report, error) {
	t, err := LookUp(ctx, client, topic, metadataAge)
	if err != nil {
		return Report{}, err
	}
	queues, err := assign(t, rs)
	if err != nil { // the partition may be new
		if t, err = LookUp(ctx, client, topic, 0); err == nil {
			queues, err = assign(t, rs)
		}
	}
	if err != nil {
		return Report{}, err
	}
	c := produceCall{client: client, topic: t, identity: p.take(), records: rs, queues: queues, now: time.Now()}
	c.Results = make([]Result, len(rs))
	c.run(ctx)
	p.put(c.identity)
	return c.Report, nil
}

func (p *Producer) take() producerIdentity {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) == 0 {
		return exhausted
	}
	id := p.free[len(p.free)-1]
	p.free = p.free[:len(p.free)-1]
	return id
}

func (p *Producer) put(id producerIdentity) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id != exhausted {
		p.free = append(p.free, id)
	}
}

// advance moves to the next epoch, or to a new producer ID.
func (i *producerIdentity) advance(ctx context.Context, client *kgo.Client) error {
	if i.epoch < exhausted.epoch {
		i.epoch++
		return nil
	}
	return Retry(ctx, func() error {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, client)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == kerr.ClusterAuthorizationFailed { // the caller may write to no topic
			return kerr.TopicAuthorizationFailed
		} else if err != nil {
			return fmt.Errorf("get a producer ID: %w", err)
		}
		*i = producerIdentity{resp.ProducerID, resp.ProducerEpoch}
		return nil
	})
}

// byKey is shared, because making one seeds a random generator. It uses no state for a record that has a key.
var byKey = kgo.StickyKeyPartitioner(nil).ForTopic("")

// assign returns a queue for each partition that gets records.
func assign(t Topic, rs []kgo.Record) (map[int32]*produceQueue, error) {
	if err := t.Check(0); err != nil {
		return nil, err
	}
	keyless := availablePartition(t)
	queues := map[int32]*produceQueue{}
	for i := range rs {
		partition := rs[i].Partition
		if partition == AnyPartition && rs[i].Key == nil {
			partition = keyless
		} else if partition == AnyPartition {
			partition = int32(byKey.Partition(&rs[i], len(t.Leaders)))
		}
		q := queues[partition]
		if q == nil {
			if err := t.Check(partition); err != nil {
				return nil, err
			}
			q = &produceQueue{partition: partition, maxRecords: len(rs)}
			queues[partition] = q
		}
		q.waiting = append(q.waiting, i)
	}
	return queues, nil
}

// availablePartition returns a random partition, which has a leader if any has.
func availablePartition(t Topic) int32 {
	p := rand.IntN(len(t.Leaders))
	for tries := len(t.Leaders); tries > 0 && t.Leaders[p] < 0; tries-- {
		p = (p + 1) % len(t.Leaders)
	}
	return int32(p)
}
