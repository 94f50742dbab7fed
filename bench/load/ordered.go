package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/measure"
)

// ordered is share for a group with share.ordered=key. A record that overtakes another of its key fails the phase.
func (o *Options) ordered(ctx context.Context, emit func(Result) error) error {
	return o.shareByKey(ctx, emit, false)
}

// stuck is ordered while one key waits: the first record is released, and its back-off outlasts the phase. The phase ends
// when the records of all other keys are accepted.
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
	keys := o.drawKeys()
	if err := o.fill(ctx, keys); err != nil {
		return err
	}
	seen, previous, records := make(receipts, o.Records), previousOfKey(keys, o.Keys), o.Records
	for _, key := range keys {
		if stuck && key == keys[0] {
			records--
		}
	}
	ph, err := g.drain(ctx, records, func(ph *measure.Stretch, r *kgo.Record) bool {
		if stuck && r.Offset == 0 {
			r.Ack(kgo.AckRelease)
			return false
		}
		if before := previous[r.Offset]; before >= 0 && !seen[before].Load() {
			ph.Fail(fmt.Errorf("offset %d overtook offset %d of key %s", r.Offset, before, r.Key))
		}
		return !seen[r.Offset].Swap(true)
	})
	if err != nil {
		return err
	}
	x, err := o.result(ph, "share", nil, nil)
	if err != nil {
		return err
	}
	x.CutShort = false // the records of a stuck key are not meant to arrive
	return emit(x)
}

// drawKeys returns the number of each record's key, or nil without keys. The keys are random, because keys that take turns
// would never make a record wait for another. Every run draws the same ones.
func (o *Options) drawKeys() []int {
	if o.Keys == 0 {
		return nil
	}
	rng, keys := rand.New(rand.NewPCG(1, 1)), make([]int, o.Records)
	for i := range keys {
		keys[i] = rng.IntN(o.Keys)
	}
	return keys
}

// previousOfKey returns, for each record, the last earlier record with its key, or -1.
func previousOfKey(keys []int, distinct int) []int {
	previous, afterLast := make([]int, len(keys)), make([]int, distinct)
	for i, key := range keys {
		previous[i], afterLast[key] = afterLast[key]-1, i+1
	}
	return previous
}
