package load

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/histogram"
	"millrace/bench/load/measure"
	"millrace/bench/load/payload"
)

// sendNumbered sends records that carry their number and the headers for that number, until all are sent or sending is
// done. The records that it sends are numbered from 0 without a gap. A record that fails is an error.
func (o *Options) sendNumbered(sending, ctx context.Context, headers func(i int64) []kgo.RecordHeader) (Result, error) {
	producers, err := o.newProducers(ctx)
	if err != nil {
		return Result{}, err
	}
	defer producers.close()
	values, err := payload.Values(o.Payload, o.Size)
	if err != nil {
		return Result{}, err
	}
	ph, err := o.begin()
	if err != nil {
		return Result{}, err
	}
	s := sender{o: o, values: values, headers: headers, ph: ph, publish: new(histogram.Histogram)}
	s.run(sending, ctx, producers)
	if err := ph.Err(); err != nil {
		return Result{}, fmt.Errorf("produce: %w", err)
	}
	return o.result(ph, "produce", s.publish, nil)
}

// receipts says for each number whether its record has been received.
type receipts []atomic.Bool

// add returns a record's number. If the record was received before, add fails the phase and ok is false.
func (seen receipts) add(ph *measure.Stretch, r *kgo.Record) (i int64, ok bool) {
	i = payload.Number(r.Value)
	if seen[i].Swap(true) {
		ph.Fail(fmt.Errorf("record %d was delivered again, at offset %d of partition %d", i, r.Offset, r.Partition))
		return i, false
	}
	return i, true
}
