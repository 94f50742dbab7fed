package ordering

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/launch"
	"millrace/net/wait"
	"millrace/tools/test/rig"
)

const (
	topic, group     = "ordered-keys", "ordered-keys"
	partitions       = 3 // so that each of three nodes is a leader
	keys             = 1000
	workersPerClient = 8

	burstInterval = 50 * time.Millisecond
	// A burst draws its jobs from so few keys that most jobs have to wait for another.
	burstJobs, burstKeys = 40, 10
	maxBacklog           = 5000
)

// BrokerSettings allow a delivery limit so high that no job is given up.
var BrokerSettings = []string{"group.share.max.delivery.count.limit=25"}

// Options are those of a Workload.
type Options struct {
	Dir       string // for the journal and the workers' output
	Seed      uint64
	Unordered bool // leaves out share.ordered, so that the checks fail
}

// Workload is the clients of a run. Progress and Failures are safe for concurrent use.
type Workload struct {
	nodes    rig.Nodes
	client   *kgo.Client
	workers  []*launch.Process
	findings rig.Findings

	stop      context.CancelFunc
	producing sync.WaitGroup
	sent      int64 // belongs to the producer while that runs

	mu      sync.Mutex
	journal *journal
}

// Start returns when the workers of both clients make progress. They end with Finish, or with this process.
func Start(ctx context.Context, bootstrap string, nodes rig.Nodes, o Options) (*Workload, error) {
	configs := map[string]string{"share.auto.offset.reset": "earliest", "share.retry.backoff.ms": "20", "share.delivery.count.limit": "25"}
	if !o.Unordered {
		configs["share.ordered"] = "key"
	}
	file, fileErr := os.Create(filepath.Join(o.Dir, topic+".journal"))
	client, err := kgo.NewClient(append(rig.ImpatientOptions(bootstrap), kgo.DefaultProduceTopic(topic))...)
	err = errors.Join(err, fileErr, rig.ConfigureGroup(ctx, bootstrap, nodes, group, configs),
		rig.CreateTopic(ctx, bootstrap, topic, partitions, map[string]*string{"min.insync.replicas": new("2")}))
	if err != nil {
		return nil, err
	}
	w := &Workload{nodes: nodes, client: client, journal: newJournal(file)}
	if err := w.startWorkers(ctx, bootstrap, o.Dir, file.Name()); err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(ctx)
	w.stop = stop
	w.producing.Go(func() { w.produce(ctx, running.Done(), rand.New(rand.NewPCG(o.Seed, 0))) })
	return w, rig.AwaitGrowth(ctx, nodes, w.Progress, w.Failures)
}

// produce sends jobs at a steady rate, unless the workers are far behind. It is idempotent, so the log has each once and in order.
func (w *Workload) produce(ctx context.Context, stop <-chan struct{}, rng *rand.Rand) {
	var numbers [keys]int
	for range wait.Ticks(stop, burstInterval) {
		first := rng.IntN(keys)
		for range min(burstJobs, maxBacklog+w.journal.acceptedJobs.Load()-w.sent) {
			key := (first + rng.IntN(burstKeys)) % keys
			numbers[key]++
			w.sent++
			r := kgo.KeyStringRecord(strconv.Itoa(key), job{key, numbers[key]}.String())
			w.client.Produce(ctx, r, func(_ *kgo.Record, err error) { w.findings.Fail(err) })
		}
	}
}

// Progress returns a counter for each client, under the words for its standstill.
func (w *Workload) Progress() map[string]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.journal.follow(); err != nil {
		w.findings.Fail(fmt.Errorf("%w: %w", rig.ErrAnomaly, err))
	}
	counters := map[string]int64{}
	for _, client := range clients {
		counters["the workers of "+client+" finish no jobs"] = w.journal.byClient[client]
	}
	return counters
}

// Failures returns everything that has gone wrong so far. It sends no request.
func (w *Workload) Failures() error {
	w.Progress() // reads the journal
	return errors.Join(w.findings.Err(), rig.Together(w.workers, (*launch.Process).CheckRunning))
}

// Finish stops the producer, and waits until the workers have accepted every job and the group has stored that.
func (w *Workload) Finish(ctx context.Context) error {
	w.stop()
	w.producing.Wait()
	err := rig.Eventually(ctx, w.nodes, func(ctx context.Context) error {
		if w.Failures() != nil {
			return nil
		}
		if accepted := w.journal.acceptedJobs.Load(); accepted != w.sent || len(w.journal.late) > 0 {
			return fmt.Errorf("%d of %d jobs are accepted, and %d workers hold a late duplicate", accepted, w.sent, len(w.journal.late))
		}
		described, err := kadm.NewClient(w.client).DescribeShareGroupOffsets(ctx, group)
		var finished int64
		for _, o := range described[group].Offsets.Sorted() {
			finished += o.StartOffset
		}
		if err == nil && finished != w.sent {
			err = fmt.Errorf("group %s has finished %d of %d jobs", group, finished, w.sent)
		}
		return err
	})
	return errors.Join(err, w.Failures(), rig.Together(w.workers, (*launch.Process).Kill))
}

// Summary says what the run has covered.
func (w *Workload) Summary() string {
	return fmt.Sprintf("ordered keys: %d jobs, %d deliveries, %d late duplicates", w.sent, w.journal.deliveries, w.journal.lateJobs)
}
