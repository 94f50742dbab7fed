package defaults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	// Coordinators is the number of transactional producers. Their IDs belong to consecutive partitions of
	// __transaction_state.
	Coordinators = 3

	// These intervals keep the load light.
	produceInterval     = 200 * time.Millisecond
	transactionInterval = 400 * time.Millisecond
	commitInterval      = time.Second
	quietInterval       = 4 * time.Second
	// abortEvery is the distance between the transactions that a producer aborts.
	abortEvery = 4
)

// BrokerSettings make a node with a wrong clock act on it within a run.
var BrokerSettings = []string{"offsets.retention.check.interval.ms=1000"}

// A Library is an implementation of the clients.
type Library struct {
	Name string
	// RequestTimeout is the longest that a client waits for a node that does not answer.
	RequestTimeout time.Duration
	// run runs the clients until ctx ends.
	run func(ctx context.Context, w *Workload) error
}

// Options configure a Workload.
type Options struct {
	Library    Library
	Partitions int32 // of each topic
	// ConsumerProtocol selects the group protocol of KIP-848.
	ConsumerProtocol bool
	// NoRebootstrap turns off librdkafka's rebootstrap (KIP-899), in which version 2.16 can deadlock. It is for runs in
	// which no broker can be reached for a while.
	NoRebootstrap bool
	// TrustStore and KeyStore are librdkafka's PEM files, if the listeners use TLS. franz-go uses rig.Dial.
	TrustStore, KeyStore string
	// Log receives the clients' errors and librdkafka's log.
	Log *os.File
}

// names derives the names of topics, groups and transactions from that of a library.
type names string

func (n names) events() string    { return string(n) + "-events" }
func (n names) transfers() string { return string(n) + "-transfers" }
func (n names) quiet() string     { return string(n) + "-quiet" }
func (n names) topics() []string  { return []string{n.events(), n.transfers(), n.quiet()} }
func (n names) group() string     { return string(n) + "-readers" }
func (n names) idleGroup() string { return string(n) + "-idle" }

func (n names) offsetsStandstill() string { return "group " + n.group() + " commits no offsets" }

func (n names) transactionalIDs() (ids []string) {
	for i := range Coordinators {
		ids = append(ids, fmt.Sprint(n, "-payer-", i))
	}
	return ids
}

// Workload is the clients of one library, and the record of what they were told.
type Workload struct {
	bootstrap string
	nodes     rig.Nodes
	options   Options
	names     names
	seen      *observations

	stop    context.CancelFunc
	running sync.WaitGroup
}

// Start creates the topics and starts the clients. It returns when all of them make progress.
func Start(ctx context.Context, bootstrap string, nodes rig.Nodes, o Options) (*Workload, error) {
	w := &Workload{bootstrap: bootstrap, nodes: nodes, options: o, names: names(o.Library.Name)}
	w.seen = newObservations(w.names, o.Partitions, o.Log)
	if err := w.prepare(ctx); err != nil {
		return nil, err
	}
	ctx, w.stop = context.WithCancel(ctx)
	w.running.Go(func() { w.seen.findings.Fail(o.Library.run(ctx, w)) })
	w.running.Go(func() { w.seen.findings.Fail(w.writeRarely(ctx)) })
	if err := rig.AwaitGrowth(ctx, nodes, w.Progress, w.Failures); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// prepare creates the topics, and commits the offset of the idle group.
func (w *Workload) prepare(ctx context.Context) error {
	const threeDaysMs = "259200000"
	for _, topic := range w.names.topics() {
		// Short segments give retention something to delete, and make a full disk show.
		config := map[string]*string{"segment.ms": new("10000"), "retention.ms": new(threeDaysMs)}
		if err := rig.CreateTopic(ctx, w.bootstrap, topic, int(w.options.Partitions), config); err != nil {
			return err
		}
	}
	var offsets kadm.Offsets
	offsets.AddOffset(w.names.quiet(), 0, 0, -1)
	return w.administer(ctx, func(ctx context.Context, admin *kadm.Client) error {
		return admin.CommitAllOffsets(ctx, w.names.idleGroup(), offsets)
	})
}

// administer calls f with a new client until it succeeds.
func (w *Workload) administer(ctx context.Context, f func(context.Context, *kadm.Client) error) error {
	return rig.Eventually(ctx, w.nodes, func(ctx context.Context) error {
		return rig.WithAdmin(w.bootstrap, func(admin *kadm.Client) error { return f(ctx, admin) })
	})
}

// writeRarely writes to each partition of the quiet topic, with a new client each time, until ctx ends.
func (w *Workload) writeRarely(ctx context.Context) error {
	addrs := strings.Split(w.bootstrap, ",")
	for n := 0; ctx.Err() == nil; n++ {
		turn, cancel := context.WithTimeout(ctx, quietInterval)
		client, err := connect(turn, addrs[rand.IntN(len(addrs))])
		if err != nil {
			cancel()
			return err
		}
		for _, r := range w.records(w.names.quiet(), fmt.Sprint(n)) {
			client.Produce(turn, r, func(r *kgo.Record, err error) {
				if err == nil { // the node that was asked may be down
					w.seen.stored(meta.TopicPartition{Topic: r.Topic, Partition: r.Partition}, r.Offset, string(r.Value))
				}
			})
		}
		<-turn.Done()
		cancel()
		client.Close()
	}
	return nil
}

// records returns a record for each partition of a topic.
func (w *Workload) records(topic, value string) (records []*kgo.Record) {
	for p := range w.options.Partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)})
	}
	return records
}

// Progress returns a counter for each thing that must keep happening, under the words for its standstill.
func (w *Workload) Progress() map[string]int64 { return w.seen.progress() }

// Failures returns everything that has gone wrong so far. It sends no request.
func (w *Workload) Failures() error { return w.seen.findings.Err() }

// ClientErrors returns the errors that the library has passed to the application. They are normal during a fault.
func (w *Workload) ClientErrors() []string {
	w.seen.mu.Lock()
	defer w.seen.mu.Unlock()
	return slices.Clone(w.seen.clientErrors)
}

// Check checks that nothing has expired, and returns everything that has gone wrong so far.
func (w *Workload) Check(ctx context.Context) error {
	err := w.administer(ctx, func(ctx context.Context, admin *kadm.Client) error {
		starts, err := admin.ListStartOffsets(ctx, w.names.topics()...)
		if err = errors.Join(err, starts.Error()); err != nil {
			return err
		}
		idle, err := admin.FetchOffsets(ctx, w.names.idleGroup())
		if err = errors.Join(err, idle.Error()); err != nil {
			return err
		}
		starts.Each(func(l kadm.ListedOffset) {
			if l.Offset > 0 {
				w.seen.violate(history.Lost, meta.TopicPartition{Topic: l.Topic, Partition: l.Partition}, "the records below offset %d were deleted before their retention time", l.Offset)
			}
		})
		if o, ok := idle.Lookup(w.names.quiet(), 0); !ok || o.At != 0 {
			w.seen.violate(history.WentBack, meta.TopicPartition{Topic: w.names.quiet(), Partition: 0}, "the offset of group %s is gone", w.names.idleGroup())
		}
		return nil
	})
	return errors.Join(err, w.Failures())
}

// Finish stops the clients, and compares the topics with what the clients were told.
func (w *Workload) Finish(ctx context.Context) error {
	w.Close()
	if err := w.Check(ctx); err != nil {
		return err
	}
	ends, err := w.endTransactions(ctx)
	if err != nil {
		return err
	}
	logs := map[meta.TopicPartition]map[int64]string{}
	for p := range w.seen.partitions {
		logs[p] = map[int64]string{}
		var failed error
		end := ends[p.Topic][p.Partition].Offset
		for r := range rig.ReadRecords(ctx, w.bootstrap, p.Topic, p.Partition, 0, end, &failed, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()) {
			if !r.Attrs.IsControl() {
				logs[p][r.Offset] = string(r.Value)
			}
		}
		if failed != nil {
			return fmt.Errorf("topic %s: %w", p.Topic, failed)
		}
	}
	w.seen.compare(logs)
	return w.Failures()
}

// endTransactions fences the transactional producers, and returns the end offsets once no transaction is open.
func (w *Workload) endTransactions(ctx context.Context) (ends kadm.ListedOffsets, err error) {
	for _, id := range w.names.transactionalIDs() {
		err := rig.Eventually(ctx, w.nodes, func(ctx context.Context) error {
			client, err := kgo.NewClient(append(rig.ClientOptions(w.bootstrap), kgo.TransactionalID(id))...)
			if err != nil {
				return err
			}
			defer client.Close()
			_, _, err = client.ProducerID(ctx)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("fence %s: %w", id, err)
		}
	}
	err = w.administer(ctx, func(ctx context.Context, admin *kadm.Client) error {
		stable, stableErr := admin.ListCommittedOffsets(ctx, w.names.topics()...)
		ends, err = admin.ListEndOffsets(ctx, w.names.topics()...)
		if err := errors.Join(stableErr, err, stable.Error(), ends.Error()); err != nil {
			return err
		}
		for p := range w.seen.partitions {
			if last, end := stable[p.Topic][p.Partition].Offset, ends[p.Topic][p.Partition].Offset; last != end {
				return fmt.Errorf("%v ends at %d, but its last stable offset is %d", p, end, last)
			}
		}
		return nil
	})
	return ends, err
}

// Summary says what the run has covered.
func (w *Workload) Summary() string {
	w.seen.mu.Lock()
	defer w.seen.mu.Unlock()
	records := 0
	for _, p := range w.seen.partitions {
		records += len(p.received)
	}
	return fmt.Sprintf("%s: %d records received, %d commits of transactions, %d errors", w.names, records, len(w.seen.transactions), len(w.seen.clientErrors))
}

// Close stops the clients without any check.
func (w *Workload) Close() {
	w.stop()
	w.running.Wait()
}
