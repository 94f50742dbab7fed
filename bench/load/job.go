package load

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/histogram"
	"millrace/bench/load/measure"
	"millrace/bench/load/pace"
	"millrace/bench/load/payload"
)

// job sends records to an empty partition at the given rate, and measures the time until a share consumer has each. The
// first record is a probe: its arrival shows that producer and consumer are ready, and starts the sending.
func (o *Options) job(ctx context.Context, emit func(Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	g, err := o.newShareGroup(ctx)
	defer g.close()
	if err != nil {
		return err
	}
	producers, err := o.newProducers(ctx)
	if err != nil {
		return err
	}
	defer producers.close()
	values, err := payload.Values(o.Payload, o.Size)
	if err != nil {
		return err
	}
	if err := producers[0].ProduceSync(ctx, &kgo.Record{Topic: o.Topic, Value: values[0]}).FirstErr(); err != nil {
		return fmt.Errorf("produce a probe: %w", err)
	}
	pace.SpareProcessors()
	s := sender{o: o, values: values, stamp: true, ph: new(measure.Stretch), publish: new(histogram.Histogram)}
	probed, sent := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(sent)
		select {
		case <-probed:
			s.run(ctx, ctx, producers)
		case <-ctx.Done():
		}
	}()
	next, e2e := int64(0), new(histogram.Histogram)
	ph, err := g.drain(ctx, o.Records, func(ph *measure.Stretch, r *kgo.Record) bool {
		if r.Offset != next {
			ph.Fail(fmt.Errorf("received offset %d instead of %d", r.Offset, next))
		}
		if next++; next == 1 {
			close(probed)
			return false
		}
		e2e.Add(time.Since(payload.SentAt(r.Value)))
		return true
	})
	if err != nil {
		return err
	}
	<-sent
	if err := s.ph.Err(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	return o.end(emit, ph, "e2e", s.publish, e2e)
}
