package delay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/waiting"
	"millrace/tools/client/queues"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	// The idempotent producer sends a burst in each tick, and the transactional one in each transaction.
	tick  = 100 * time.Millisecond
	burst = 10
	// One in longDelays messages has a delay of up to longDelay, and the others of up to shortDelay.
	shortDelay = 2 * time.Second
	longDelay  = 2 * retention
	longDelays = 5
)

// send produces one message. done gets its ID and the outcome.
func (t *topic) send(ctx context.Context, cl *kgo.Client, partition int32, delay time.Duration, absolute bool, fate history.Fate, done func(int, error)) {
	due := time.UnixMilli(time.Now().UnixMilli() + delay.Milliseconds())
	header := kgo.RecordHeader{Key: "millrace.delay.ms", Value: fmt.Append(nil, delay.Milliseconds())}
	if absolute {
		header = kgo.RecordHeader{Key: "millrace.deliver.at", Value: fmt.Append(nil, due.UnixMilli())}
	}
	id, value := t.history.Send(partition, due, fate)
	cl.Produce(ctx, &kgo.Record{Partition: partition, Value: value, Headers: []kgo.RecordHeader{header}}, func(r *kgo.Record, err error) {
		if err == nil {
			t.history.Stored(id, r.Offset)
		}
		done(id, err)
	})
}

func (t *topic) sendBurst(ctx context.Context, cl *kgo.Client, rng *rand.Rand, fate history.Fate, done func(int, error)) {
	for range burst {
		most := shortDelay
		if rng.IntN(longDelays) == 0 {
			most = longDelay
		}
		t.send(ctx, cl, rng.Int32N(Partitions), time.Duration(rng.Int64N(int64(most))), rng.IntN(2) == 0, fate, done)
	}
}

// acknowledged handles the outcome of the idempotent producer, which retries without a limit.
func (t *topic) acknowledged(id int, err error) {
	if err != nil {
		t.findings.Fail(fmt.Errorf("produce message %d: %w", id, err))
		return
	}
	t.history.Settle(history.Promised, id)
}

// produce sends messages until ctx ends. Those in flight then still get their outcome.
func (t *topic) produce(ctx context.Context, rng *rand.Rand) {
	for ; ctx.Err() == nil; time.Sleep(rig.Paced(tick)) {
		t.sendBurst(context.WithoutCancel(ctx), t.producer, rng, history.Unsettled, t.acknowledged)
	}
}

// transact runs transactions until stop ends, and leaves none open unless alive ends too.
func (t *topic) transact(stop, alive context.Context, rng *rand.Rand) {
	for alive.Err() == nil {
		cl, err := t.connect(alive, kgo.TransactionalID(t.name), kgo.TransactionTimeout(10*time.Second))
		if err != nil {
			t.findings.Fail(err)
			return
		}
		_, _, err = cl.ProducerID(alive) // aborts the predecessor's transaction
		for err == nil && stop.Err() == nil {
			err = t.transaction(alive, cl, rng)
		}
		cl.Close()
		if err == nil {
			return
		}
		time.Sleep(tick) // errors are normal during a fault
	}
}

// transaction sends a burst, and keeps the transaction open until some of its messages are due.
func (t *topic) transaction(ctx context.Context, cl *kgo.Client, rng *rand.Rand) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	stored := make(chan int, burst)
	var failed atomic.Bool
	t.sendBurst(ctx, cl, rng, history.Uncommitted, func(id int, err error) {
		failed.CompareAndSwap(false, err != nil)
		stored <- id
	})
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	var ids []int
	for range burst {
		ids = append(ids, <-stored)
	}
	if failed.Load() {
		return errors.New("a message of the transaction was refused")
	}
	time.Sleep(time.Duration(rng.Int64N(int64(rig.Paced(4 * tick)))))
	if rng.IntN(3) == 0 {
		return cl.EndTransaction(ctx, kgo.TryAbort)
	}
	t.history.Settle(history.Unsettled, ids...)
	err := cl.EndTransaction(ctx, kgo.TryCommit)
	if err == nil {
		t.history.Settle(history.Promised, ids...)
	}
	return err
}

// cancelSome cancels messages until ctx ends: some that are about to be released, and some others.
func (t *topic) cancelSome(ctx context.Context, rng *rand.Rand) {
	const each = 3
	for ; ctx.Err() == nil; time.Sleep(rig.Paced(3 * tick)) {
		p := rng.Int32N(Partitions)
		// The transactional producer may still settle a message that is in doubt.
		pending := slices.DeleteFunc(t.history.Pending(p, time.Now()), func(m history.Pending) bool { return m.Fate != history.Promised })
		if len(pending) < 2*each {
			continue
		}
		slices.SortFunc(pending, func(a, b history.Pending) int { return a.Due.Compare(b.Due) })
		rng.Shuffle(len(pending)-each, func(i, j int) { pending[each+i], pending[each+j] = pending[each+j], pending[each+i] })
		// An earlier attempt of a request can have cancelled a message whose mark is deleted before the next attempt.
		_ = t.cancel(ctx, p, pending[:2*each], history.Unsettled) // errors are normal during a fault
	}
}

// cancel cancels messages of a partition. ifUnknown is the fate of a promised message that the broker does not know.
func (t *topic) cancel(ctx context.Context, partition int32, messages []history.Pending, ifUnknown history.Fate) error {
	var offsets []int64
	for _, m := range messages {
		offsets = append(offsets, m.Offset)
		t.history.Settle(history.Unsettled, m.ID)
	}
	outcomes, err := queues.CancelOffsets(ctx, t.admin, t.name, partition, offsets...)
	for i, outcome := range outcomes {
		switch m := messages[i]; {
		case outcome.State == waiting.Cancelled:
			t.history.Settle(history.Cancelled, m.ID)
		case outcome.State == waiting.Released:
			t.history.Settle(history.Promised, m.ID)
		case m.Fate == history.Promised:
			t.history.Settle(ifUnknown, m.ID)
		}
	}
	return err
}
