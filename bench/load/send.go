package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/histogram"
	"millrace/bench/load/measure"
	"millrace/bench/load/pace"
	"millrace/bench/load/payload"
)

// keyStep spreads keys over the records; it shares no factor with usual numbers of keys.
const keyStep = 7919

// sender hands the records of a phase to its producers.
type sender struct {
	o       *Options
	values  [][]byte
	keys    [][]byte // empty: records have none
	stamp   bool     // values begin with the time they were sent
	ph      *measure.Stretch
	publish *histogram.Histogram
	// headers returns those of record i. If it is set, values begin with i.
	headers func(i int64) []kgo.RecordHeader

	acknowledged acknowledgements // kept only with Verify

	topics []string
	pace   pace.Pace
	next   atomic.Int64
	tailed atomic.Int64
	// pending counts records that are neither acknowledged nor failed.
	pending sync.WaitGroup
}

// run sends records, at the given rate if one is set, until all are sent or sending is done. It then waits until each
// is acknowledged or has failed, or until ctx is done.
func (s *sender) run(sending, ctx context.Context, producers producers) {
	s.topics, s.pace = s.o.topicNames(), pace.Pace{Start: time.Now(), Rate: s.o.Rate}
	var done sync.WaitGroup
	for _, cl := range producers {
		done.Go(func() { s.produce(sending, ctx, cl) })
	}
	finished := make(chan struct{})
	go func() {
		done.Wait()
		s.pending.Wait()
		close(finished)
	}()
	select {
	case <-finished:
	case <-ctx.Done():
		producers.close() // an idempotent client ignores ctx for the records that it has sent
		<-finished
	}
}

// produce sends the next unsent record on cl until none are left.
func (s *sender) produce(sending, ctx context.Context, cl *kgo.Client) {
	for sending.Err() == nil {
		i := s.next.Add(1) - 1
		if i >= s.o.Records {
			return
		}
		sent := s.pace.Await(i)
		r := &kgo.Record{Topic: s.topics[i/int64(s.o.InARow)%int64(len(s.topics))], Value: s.values[i%int64(len(s.values))]}
		if s.stamp {
			r.Value = payload.Stamped(r.Value, sent)
		}
		if s.headers != nil {
			r.Value, r.Headers = payload.Numbered(r.Value, i), s.headers(i)
		}
		if n := int64(len(s.keys)); n > 0 {
			r.Key = s.keys[i*keyStep%n]
		}
		s.pending.Add(1)
		cl.Produce(ctx, r, func(r *kgo.Record, err error) {
			if errors.Is(err, kgo.ErrClientClosed) { // by run
				s.ph.Fail(fmt.Errorf("gave up waiting for the brokers: %w", context.Cause(ctx)))
			} else if err != nil {
				s.ph.Fail(err)
			} else {
				if sent.Sub(s.pace.Start) >= s.o.WarmUp {
					s.publish.Add(time.Since(sent))
				}
				s.ph.Done.Add(1)
				if s.o.Verify {
					s.acknowledged.add(r)
				}
			}
			s.pending.Done()
		})
	}
}
