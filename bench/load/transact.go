package load

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/histogram"
	"millrace/bench/load/payload"
)

// transactions is the state that the producers of the transact phase share.
type transactions struct {
	o      *Options
	values [][]byte
	// commit is the time of EndTxn alone, and whole the time from the first record to the end of the commit.
	commit, whole histogram.Histogram
}

// transact runs transactions back to back on each producer. The result counts the committed records.
func (o *Options) transact(ctx context.Context, emit func(Result) error) (err error) {
	t := &transactions{o: o}
	if t.values, err = payload.Values(o.Payload, o.Size); err != nil {
		return err
	}
	var clients producers
	defer func() { clients.close() }()
	for i := range o.Producers {
		cl, err := kgo.NewClient(append(o.producerOptions(), kgo.TransactionalID(fmt.Sprint(o.Topic, "-", i)),
			kgo.DefaultProduceTopic(o.Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())...)
		if err != nil {
			return err
		}
		clients = append(clients, cl)
		// The first transaction of a cluster creates __transaction_state.
		if err := poll(ctx, leaderTime, "a producer ID", func() bool { _, _, err := cl.ProducerID(ctx); return err == nil }); err != nil {
			return err
		}
	}
	sending, ctx, cancel := o.phaseTime(ctx)
	defer cancel()
	ph, err := o.begin()
	if err != nil {
		return err
	}
	var begun atomic.Int64
	var running sync.WaitGroup
	for _, cl := range clients {
		running.Go(func() {
			for n := begun.Add(1); n*int64(o.TransactionRecords) <= o.Records && (!o.Cut || sending.Err() == nil); n = begun.Add(1) {
				commit := o.AbortEvery == 0 || n%int64(o.AbortEvery) != 0
				if err := t.run(ctx, cl, n, commit); err != nil {
					ph.Fail(err)
					return
				}
				if commit {
					ph.Done.Add(int64(o.TransactionRecords))
				}
			}
		})
	}
	running.Wait()
	x, err := o.result(ph, "transact", &t.commit, &t.whole)
	if err != nil {
		return err
	}
	x.CutShort = false // aborts and the time limit are intended
	return emit(x)
}

// run runs transaction n. Its records go out together, in one batch for each partition.
func (t *transactions) run(ctx context.Context, cl *kgo.Client, n int64, commit bool) error {
	began := time.Now()
	if err := cl.BeginTransaction(); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	var first kgo.FirstErrPromise
	for i := range t.o.TransactionRecords {
		value := t.values[(int(n)*t.o.TransactionRecords+i)%len(t.values)]
		cl.Produce(ctx, &kgo.Record{Partition: int32(i % t.o.Partitions), Value: value}, first.Promise())
	}
	if err := cl.Flush(ctx); err != nil {
		return fmt.Errorf("flush: %w", err)
	}
	if err := first.Err(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	flushed := time.Now()
	if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
		return fmt.Errorf("end a transaction: %w", err)
	}
	t.commit.Add(time.Since(flushed))
	t.whole.Add(time.Since(began))
	return nil
}
