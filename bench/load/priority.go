package load

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/measure"
	"millrace/bench/load/priority"
)

// priority measures how a partition is filled with records of mixed priorities, and then how a share group accepts them.
func (o *Options) priority(ctx context.Context, emit func(Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	g, err := o.newShareGroup(ctx, nil)
	defer g.close()
	if err != nil {
		return err
	}
	var headers [priority.Levels][]kgo.RecordHeader
	for p := range headers {
		headers[p] = []kgo.RecordHeader{{Key: "millrace.priority", Value: []byte(strconv.Itoa(p))}}
	}
	filled, err := o.sendNumbered(ctx, ctx, func(i int64) []kgo.RecordHeader { return headers[priority.Of(i)] })
	if err != nil {
		return err
	}
	if err := emit(filled); err != nil {
		return err
	}
	var order priority.Order
	seen := make(receipts, o.Records)
	ph, err := g.drain(ctx, o.Records, func(ph *measure.Stretch, r *kgo.Record) bool {
		i, ok := seen.add(ph, r)
		order.Add(priority.Of(i))
		return ok
	})
	if err != nil {
		return err
	}
	if err := order.Check(); err != nil {
		ph.Fail(err)
	}
	return o.end(emit, ph, "share", nil, nil)
}
