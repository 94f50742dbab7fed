package rig

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
	"millrace/tools/test/rig/history"
)

// Pace sets a producer's rate: up to Burst records per interval Every, with values of up to ValueBytes.
type Pace struct {
	Every      time.Duration
	Burst      int
	ValueBytes int
}

// DefaultPace keeps the log small enough to read back, while varying the size of the batches that a kill interrupts.
var DefaultPace = Pace{Every: 10 * time.Millisecond, Burst: 40, ValueBytes: 4096}

// ClientOptions returns the options for every client of a run. They make it reconnect within milliseconds of a restart.
// addr is one address, or several separated by commas.
func ClientOptions(addr string) []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(addr, ",")...),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.DialTimeout(dialTimeout),
		// A kill right after a connection's first request looks like a security protocol mismatch, which the client
		// would not retry by default.
		kgo.AlwaysRetryEOF(),
	}
	return append(opts, DialOptions()...)
}

// codecs are assigned to producers round-robin.
var codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(), kgo.SnappyCompression()}

// Producer writes stamped records to all partitions until it is told to stop.
type Producer struct {
	Pace Pace // DefaultPace unless set before Run

	id  int32
	cl  *kgo.Client
	h   *history.History
	rng *rand.Rand
	// failed gets the first error of a record; with unlimited retries there should be none.
	failed chan error
}

// NewProducer returns an idempotent producer for a topic. id identifies it in h and selects its codec. seed determines
// its burst sizes, partitions and value sizes.
func NewProducer(addr, topic string, id int32, seed uint64, h *history.History, opts ...kgo.Opt) (*Producer, error) {
	cl, err := kgo.NewClient(append(slices.Concat(ClientOptions(addr), opts),
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(codecs[int(id)%len(codecs)]),
		kgo.ProducerLinger(0),
		kgo.MaxBufferedRecords(2000),
		kgo.StopProducerOnDataLossDetected(),
	)...)
	if err != nil {
		return nil, err
	}
	return &Producer{Pace: DefaultPace, id: id, cl: cl, h: h, rng: rand.New(rand.NewPCG(seed, uint64(id)+1)), failed: make(chan error, 1)}, nil
}

// Run produces bursts until ctx ends. No other goroutine sends this producer's records, so their sequence numbers
// follow the send order.
func (p *Producer) Run(ctx context.Context, partitions int) {
	for range wait.Ticks(ctx.Done(), p.Pace.Every) {
		for range p.rng.IntN(p.Pace.Burst + 1) {
			p.send(int32(p.rng.IntN(partitions)))
		}
	}
}

// send produces one record and adds the outcome to the history once it is known.
func (p *Producer) send(partition int32) {
	stamp := p.h.Invoke(p.id, partition)
	size := history.MinValueBytes + p.rng.IntN(1+p.rng.IntN(p.Pace.ValueBytes))
	// Do not use the run's context: records in flight must not be abandoned when the last round ends.
	p.cl.Produce(context.Background(), &kgo.Record{Partition: partition, Value: stamp.Encode(size)}, func(r *kgo.Record, err error) {
		if err == nil {
			p.h.Acknowledge(stamp, r.Offset)
			return
		}
		if errors.Is(err, kgo.ErrClientClosed) {
			return
		}
		select {
		case p.failed <- fmt.Errorf("producer %d, record %d for partition %d: %w", p.id, stamp.Seq, partition, err):
		default:
		}
	})
}

// Failure returns the producer's first permanent error, or nil.
func (p *Producer) Failure() error {
	select {
	case err := <-p.failed:
		p.failed <- err
		return err
	default:
		return nil
	}
}

// Flush waits until every record sent has an outcome. It returns an error if ctx ends first or the producer has failed.
func (p *Producer) Flush(ctx context.Context) error {
	err := p.cl.Flush(ctx)
	if err = errors.Join(err, p.Failure()); err != nil {
		return fmt.Errorf("flush producer %d: %w", p.id, err)
	}
	return nil
}

// Close closes the client.
func (p *Producer) Close() { p.cl.Close() }
