package soak

import (
	"context"
	"maps"
	"math/rand/v2"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/net/wait"
	"millrace/tools/test/rig"
)

// trimmer deletes records from the front of the partitions of events.
type trimmer struct {
	addr string

	working sync.Mutex // held while records are being deleted, and while paused

	mu    sync.Mutex
	low   map[int32]int64 // the highest log start returned by the broker
	asked map[int32]int64 // the highest log start requested, with or without a response
	times int
}

func newTrimmer(addr string) *trimmer {
	return &trimmer{addr: addr, low: map[int32]int64{}, asked: map[int32]int64{}}
}

// run loops until ctx ends.
func (t *trimmer) run(ctx context.Context) {
	for range wait.Ticks(ctx.Done(), deleteRecordsEvery) {
		t.working.Lock()
		// Errors are expected while the broker is down.
		_ = t.trim(ctx, rand.Int32N(eventsPartitions))
		t.working.Unlock()
	}
}

// trim deletes the first quarter of a partition.
func (t *trimmer) trim(ctx context.Context, p int32) error {
	ctx, cancel := context.WithTimeout(ctx, churnTimeout)
	defer cancel()
	return rig.WithAdmin(t.addr, func(adm *kadm.Client) error {
		starts, err := rig.StartOffsets(ctx, adm, eventsTopic)
		if err != nil {
			return err
		}
		ends, err := rig.EndOffsets(ctx, adm, eventsTopic)
		if err != nil {
			return err
		}
		var offsets kadm.Offsets
		to := starts[p] + (ends[p]-starts[p])/4
		offsets.AddOffset(eventsTopic, p, to, -1)
		t.mu.Lock()
		t.asked[p] = max(t.asked[p], to) // record first: it may take effect even without a response
		t.mu.Unlock()
		res, err := adm.DeleteRecords(ctx, offsets)
		if err != nil {
			return err
		}
		if r, ok := res.Lookup(eventsTopic, p); ok && r.Err == nil {
			t.mu.Lock()
			t.low[p] = max(t.low[p], r.LowWatermark)
			t.times++
			t.mu.Unlock()
		}
		return nil
	})
}

// pause waits for any deletion in progress and blocks further ones until resume.
func (t *trimmer) pause()  { t.working.Lock() }
func (t *trimmer) resume() { t.working.Unlock() }

// answered returns the highest log start offset that DeleteRecords has returned for each partition.
func (t *trimmer) answered() map[int32]int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.low)
}

// askedFor returns the highest log start offset requested for a partition.
func (t *trimmer) askedFor(p int32) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.asked[p]
}

func (t *trimmer) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.times
}
