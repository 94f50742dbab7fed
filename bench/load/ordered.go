package load

import (
	"context"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/measure"
)

// ordered is share for a group with share.ordered=key.
func (o *Options) ordered(ctx context.Context, emit func(Result) error) error {
	return o.shareByKey(ctx, emit, false)
}

// stuck is ordered while one key waits: the first record is released, and its back-off outlasts the phase. The phase ends
// after 99 % of the records, so it needs at least 1,000 keys.
func (o *Options) stuck(ctx context.Context, emit func(Result) error) error {
	return o.shareByKey(ctx, emit, true)
}

func (o *Options) shareByKey(ctx context.Context, emit func(Result) error, stuck bool) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	g, err := o.newShareGroup(ctx, map[string]string{
		"share.ordered": "key", "share.retry.backoff.ms": strconv.FormatInt(time.Hour.Milliseconds(), 10),
	})
	defer g.close()
	if err != nil {
		return err
	}
	if err := o.produce(ctx, func(Result) error { return nil }); err != nil {
		return err
	}
	seen, records := make(receipts, o.Records), o.Records
	if stuck {
		records -= records / 100
	}
	ph, err := g.drain(ctx, records, func(_ *measure.Stretch, r *kgo.Record) bool {
		if stuck && r.Offset == 0 {
			r.Ack(kgo.AckRelease)
			return false
		}
		return !seen[r.Offset].Swap(true)
	})
	if err != nil {
		return err
	}
	return o.end(emit, ph, "share", nil, nil)
}
