package defaults

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
)

// FranzGo runs the clients in this process. Its request time-out is that of Produce plus the overhead.
var FranzGo = Library{Name: "franz-go", RequestTimeout: 20 * time.Second, run: runFranzGo}

// connect returns a client that ends with ctx. The caller must still close it.
func connect(ctx context.Context, bootstrap string, opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.SeedBrokers(strings.Split(bootstrap, ",")...), kgo.WithContext(ctx), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return kgo.NewClient(append(opts, rig.DialOptions()...)...)
}

// franzGo is the clients of a Workload.
type franzGo struct{ *Workload }

func runFranzGo(ctx context.Context, w *Workload) error {
	f := franzGo{w}
	group := []kgo.Opt{kgo.ConsumeTopics(w.names.events()), kgo.ConsumerGroup(w.names.group())}
	if w.options.ConsumerProtocol {
		group = append(group, kgo.ServerSideBalancer())
	}
	var running sync.WaitGroup
	start := func(role func(context.Context, *kgo.Client), opts ...kgo.Opt) {
		running.Go(func() { f.runClients(ctx, role, opts) })
	}
	start(f.produce)
	start(f.consumeAndCommit, group...)
	start(f.consume, kgo.ConsumeTopics(w.names.transfers()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	start(f.consume, kgo.ConsumeTopics(w.names.quiet()))
	for _, id := range w.names.transactionalIDs() {
		start(f.transactor(id), kgo.TransactionalID(id))
	}
	running.Wait()
	return nil
}

// runClients runs role until ctx ends. When role gives up its client, it gets a new one, as a restarted application does.
func (f franzGo) runClients(ctx context.Context, role func(context.Context, *kgo.Client), opts []kgo.Opt) {
	for ctx.Err() == nil {
		client, err := connect(ctx, f.bootstrap, opts...)
		if err != nil {
			f.seen.findings.Fail(err)
			return
		}
		closeClient := sync.OnceFunc(client.Close)
		stop := context.AfterFunc(ctx, closeClient) // only Close fails a record that is in flight
		role(ctx, client)
		stop()
		closeClient()
	}
}

func (f franzGo) report(ctx context.Context, action string, err error) {
	if ctx.Err() == nil {
		f.seen.clientError(fmt.Sprintf("%s: %v", action, err))
	}
}

func (f franzGo) produce(ctx context.Context, client *kgo.Client) {
	for n := 0; rig.Sleep(ctx, produceInterval) == nil; n++ {
		for _, r := range f.records(f.names.events(), fmt.Sprint(n)) {
			client.Produce(ctx, r, func(r *kgo.Record, err error) {
				if err != nil {
					f.report(ctx, "produce", err)
					return
				}
				f.seen.stored(meta.TopicPartition{Topic: r.Topic, Partition: r.Partition}, r.Offset, string(r.Value))
			})
		}
	}
}

func (f franzGo) consume(ctx context.Context, client *kgo.Client) {
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(topic string, p int32, err error) {
			f.report(ctx, fmt.Sprint("consume ", meta.TopicPartition{Topic: topic, Partition: p}), err)
		})
		for r := range fetches.RecordsAll() {
			f.seen.received(meta.TopicPartition{Topic: r.Topic, Partition: r.Partition}, r.Offset, string(r.Value))
		}
	}
}

func (f franzGo) consumeAndCommit(ctx context.Context, client *kgo.Client) {
	var consuming sync.WaitGroup
	defer consuming.Wait()
	consuming.Go(func() { f.consume(ctx, client) })
	for rig.Sleep(ctx, commitInterval) == nil {
		if err := client.CommitUncommittedOffsets(ctx); err != nil {
			f.report(ctx, "commit offsets", err)
			continue
		}
		f.seen.offsetsCommitted()
	}
}

// transactor returns the role of a transactional producer. It gives up its client after any error.
func (f franzGo) transactor(id string) func(context.Context, *kgo.Client) {
	n := 0
	return func(ctx context.Context, client *kgo.Client) {
		for rig.Sleep(ctx, transactionInterval) == nil {
			n++
			if err := f.transact(ctx, client, id, n); err != nil {
				f.report(ctx, id, err)
				return
			}
		}
	}
}

func (f franzGo) transact(ctx context.Context, client *kgo.Client, id string, n int) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	value := fmt.Sprint(id, "/", n)
	err := client.ProduceSync(ctx, f.records(f.names.transfers(), value)...).FirstErr()
	if err != nil || n%abortEvery == 0 {
		return errors.Join(err, client.EndTransaction(ctx, kgo.TryAbort))
	}
	f.seen.committing(value)
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	f.seen.committed(id, value)
	return nil
}
