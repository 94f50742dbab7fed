package ordering

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
	"millrace/tools/test/rig"
)

const (
	burstInterval = 20 * time.Millisecond
	// A burst draws its jobs from so few keys that most jobs have to wait for another.
	burstJobs, burstKeys = 40, 10
	maxJobs, maxBacklog  = 2_000_000, 5000
)

// producer sends jobs at a steady rate, unless the workers are far behind. It is idempotent, so the log has each once and in order.
type producer struct {
	client   *kgo.Client
	stop     context.CancelFunc
	stopped  chan struct{}
	sent     int64 // valid once stopped is closed
	findings rig.Findings
}

func startProducer(ctx context.Context, bootstrap string, seed uint64, accepted func() int64) (*producer, error) {
	client, err := kgo.NewClient(append(rig.ClientOptions(bootstrap), kgo.DefaultProduceTopic(topic), kgo.MaxBufferedRecords(maxJobs))...)
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(ctx)
	p := &producer{client: client, stop: stop, stopped: make(chan struct{})}
	go func() {
		defer close(p.stopped)
		rng, numbers := rand.New(rand.NewPCG(seed, 0)), make([]int, keys)
		for p.sent+burstJobs <= maxJobs && running.Err() == nil {
			first := rng.IntN(keys)
			for range min(burstJobs, maxBacklog+accepted()-p.sent) {
				key := (first + rng.IntN(burstKeys)) % keys
				numbers[key]++
				p.send(ctx, job{key, numbers[key]})
			}
			wait.Sleep(running.Done(), burstInterval)
		}
	}()
	return p, nil
}

func (p *producer) send(ctx context.Context, j job) {
	p.sent++
	p.client.Produce(ctx, kgo.KeyStringRecord(strconv.Itoa(j.key), j.String()), func(_ *kgo.Record, err error) {
		if err != nil {
			p.findings.Fail(fmt.Errorf("produce job %v: %w", j, err))
		}
	})
}

// finish stops sending, and returns the number of jobs when all are stored.
func (p *producer) finish(ctx context.Context) (sent int64, err error) {
	p.stop()
	<-p.stopped
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	if err := p.client.Flush(ctx); err != nil {
		return 0, fmt.Errorf("flush the producer: %w", err)
	}
	return p.sent, p.findings.Err()
}

func (p *producer) close() {
	p.stop()
	<-p.stopped
	p.client.Close()
}
