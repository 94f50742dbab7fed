package exactlyonce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

// The topics of a Workload, and their numbers of partitions.
const (
	InputTopic       = "payments"
	OutputTopic      = "ledger"
	inputPartitions  = 2
	OutputPartitions = 3
)

// Options configure a Workload.
type Options struct {
	Seed uint64
	// KeepOldEpoch lets an instance with the old protocol continue after a retry. See the package comment.
	KeepOldEpoch bool
	// Log receives a line for each incident, and for each instance that exits with an error.
	Log io.Writer
}

// Workload is the clients of a run, and the record of what they were told.
type Workload struct {
	bootstrap string
	nodes     rig.Nodes
	options   Options
	history   *history.Transactions
	protocols []*protocol
	admin     *kgo.Client
	findings  rig.Findings
	// read holds, for each output partition, the next offset of the live reader.
	read [OutputPartitions]atomic.Int64

	stopProcessing, stopReading context.CancelFunc
	running, reading            sync.WaitGroup

	mu        sync.Mutex
	incidents map[string]int // by group and name
}

func clientOptions(bootstrap string) []kgo.Opt {
	return append(rig.ImpatientOptions(bootstrap), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

// Start creates the topics and starts the clients. It returns when both protocols have committed a transaction.
func Start(ctx context.Context, bootstrap string, nodes rig.Nodes, o Options) (_ *Workload, err error) {
	w := &Workload{
		bootstrap: bootstrap, nodes: nodes, options: o, history: history.NewTransactions(OutputPartitions), incidents: map[string]int{},
		protocols: []*protocol{{group: "old-protocol", old: true}, {group: "new-protocol"}},
	}
	processCtx, stopProcessing := context.WithCancel(ctx)
	readCtx, stopReading := context.WithCancel(ctx)
	w.stopProcessing, w.stopReading = stopProcessing, stopReading
	defer func() {
		if err != nil {
			w.Close()
		}
	}()
	if w.admin, err = kgo.NewClient(append(clientOptions(bootstrap), kgo.WithContext(readCtx))...); err != nil {
		return nil, err
	}
	if err := w.prepare(ctx); err != nil {
		return nil, err
	}
	feeder, err := rig.NewProducer(bootstrap, InputTopic, 0, o.Seed, history.New(), append(slices.Clone(rig.ShortTimeouts), kgo.WithContext(processCtx))...)
	if err != nil {
		return nil, err
	}
	feeder.Pace = rig.Pace{Every: rig.Paced(pause), Burst: 8, ValueBytes: 1}
	w.running.Go(func() {
		defer feeder.Close()
		feeder.Run(processCtx, inputPartitions)
	})
	for i := range len(w.protocols) * inputPartitions {
		group := w.protocols[i/inputPartitions]
		p := &processor{w: w, protocol: group, name: fmt.Sprint(group.group, "-", i%inputPartitions), rng: rand.New(rand.NewPCG(o.Seed, uint64(i)))}
		w.running.Go(func() { p.run(processCtx) })
	}
	w.reading.Go(func() { w.follow(readCtx) })
	if err := rig.AwaitGrowth(ctx, nodes, w.Progress, w.findings.Err); err != nil {
		return nil, err
	}
	return w, nil
}

// prepare creates the topics and commits offset 0, because franz-go rewinds after an abort only to a committed offset.
func (w *Workload) prepare(ctx context.Context) error {
	// Small segments spread transactions and the index of aborted ones over several files.
	config := map[string]*string{"min.insync.replicas": new("2"), "segment.ms": new("10000")}
	err := errors.Join(rig.CreateTopic(ctx, w.bootstrap, InputTopic, inputPartitions, config), rig.CreateTopic(ctx, w.bootstrap, OutputTopic, OutputPartitions, config))
	var start kadm.Offsets
	for p := range int32(inputPartitions) {
		start.AddOffset(InputTopic, p, 0, -1)
	}
	for _, p := range w.protocols {
		if err == nil {
			err = rig.Eventually(ctx, w.nodes, func(ctx context.Context) error {
				return kadm.NewClient(w.admin).CommitAllOffsets(ctx, p.group, start)
			})
		}
	}
	return err
}

// follow is the live reader. It keeps the markers, because they show how far it has read.
func (w *Workload) follow(ctx context.Context) {
	cl, err := kgo.NewClient(append(clientOptions(w.bootstrap), kgo.ConsumeTopics(OutputTopic), kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		w.findings.Fail(err)
		return
	}
	defer cl.Close()
	for ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) {
			if _, lost := errors.AsType[*kgo.ErrDataLoss](err); lost {
				w.findings.Fail(fmt.Errorf("%w: %w", rig.ErrAnomaly, err))
			}
		})
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() {
				w.history.Show(r.Partition, history.Record{Offset: r.Offset, Value: r.Value})
			}
			w.read[r.Partition].Store(r.Offset + 1)
		}
	}
}

func (w *Workload) noteIncident(p *protocol, i incident) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.incidents[p.group+": "+i.name]++
	w.logf("%s: %s", p.group, i.name)
}

func (w *Workload) noteExit(transactionalID string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.logf("%s exits: %v", transactionalID, err)
}

func (w *Workload) logf(format string, args ...any) {
	fmt.Fprintln(w.options.Log, time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// Progress returns a counter for each thing that must keep happening, under the words for its standstill.
func (w *Workload) Progress() map[string]int64 {
	counters := map[string]int64{}
	for _, p := range w.protocols {
		counters["group "+p.group+" commits no transactions"] = p.committed.Load()
	}
	for p := range w.read {
		counters[fmt.Sprintf("the reader of %s-%d stands still", OutputTopic, p)] = w.read[p].Load()
	}
	return counters
}

// Failures returns everything that has gone wrong so far.
func (w *Workload) Failures() error {
	return errors.Join(w.findings.Err(), rig.Anomalies(w.history.CheckShown()))
}

// Finish kills the processors, and waits until the cluster has ended their transactions. It then compares the whole
// output and the groups' offsets with the history.
func (w *Workload) Finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*rig.Patience)
	defer cancel()
	w.stopProcessing()
	w.running.Wait()
	var end settled
	if err := rig.Eventually(ctx, w.nodes, func(ctx context.Context) (err error) { end, err = w.settle(ctx); return err }); err != nil {
		return errors.Join(err, w.Failures())
	}
	w.stopReading()
	w.reading.Wait()
	output := map[int32][]history.Record{}
	for p, offset := range end.output {
		var failed error
		for r := range rig.ReadRecords(ctx, w.bootstrap, OutputTopic, p, 0, offset, &failed, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()) {
			if !r.Attrs.IsControl() {
				output[p] = append(output[p], history.Record{Offset: r.Offset, Value: r.Value})
			}
		}
		if failed != nil {
			return failed
		}
	}
	return errors.Join(w.Failures(), rig.Anomalies(w.history.Check(output, end.committed)))
}

// settled is the state of the cluster after the last transaction.
type settled struct {
	output    map[int32]int64 // end offsets
	committed map[history.Source]int64
}

// settle returns an error while a coordinator, a partition or a group has an open transaction, or the reader is behind.
func (w *Workload) settle(ctx context.Context) (s settled, err error) {
	admin := kadm.NewClient(w.admin)
	open, err := admin.ListTransactions(ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"})
	if err != nil {
		return s, err
	}
	if len(open) > 0 {
		return s, fmt.Errorf("transactions are still open: %v", open.Sorted())
	}
	if s.output, err = rig.EndOffsets(ctx, admin, OutputTopic); err != nil {
		return s, err
	}
	stable, err := admin.ListCommittedOffsets(ctx, OutputTopic)
	if err = errors.Join(err, stable.Error()); err != nil {
		return s, err
	}
	for p, end := range s.output {
		if last, read := stable[OutputTopic][p].Offset, w.read[p].Load(); last != end || read != end {
			return s, fmt.Errorf("%s-%d ends at %d, but its last stable offset is %d and the reader is at %d", OutputTopic, p, end, last, read)
		}
	}
	s.committed = map[history.Source]int64{}
	for _, p := range w.protocols {
		offsets, err := admin.FetchOffsets(kadm.RequireStable(ctx), p.group)
		if err = errors.Join(err, offsets.Error()); errors.Is(err, kerr.UnstableOffsetCommit) {
			return s, fmt.Errorf("%w: group %s has pending offsets, but no transaction is open", rig.ErrAnomaly, p.group)
		} else if err != nil {
			return s, fmt.Errorf("fetch the stable offsets of group %s: %w", p.group, err)
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			s.committed[history.Source{Group: p.group, Partition: o.Partition}] = o.At
		})
	}
	return s, nil
}

// Summary says what the run has covered.
func (w *Workload) Summary() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	total := 0
	for _, n := range w.incidents {
		total += n
	}
	n := w.history.Counts()
	return fmt.Sprintf("transactions: %d committed, %d aborted, %d fenced, %d in doubt; %d incidents, of %d of the %d kinds",
		n[history.Committed], n[history.NotCommitted], n[history.Fenced], n[history.InDoubt], total, len(w.incidents), len(w.protocols)*len(incidents))
}

// Close stops the clients without any check.
func (w *Workload) Close() {
	w.stopProcessing()
	w.stopReading()
	if w.admin != nil {
		w.admin.Close()
	}
}
