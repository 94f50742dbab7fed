package delay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	// Partitions is the number of partitions of each of Topics.
	Partitions = 3
	retention  = 15 * time.Second
)

// Topics are those of a Workload. The first has a retention time, and the second deletes what has been consumed.
var Topics = []string{"reminders", "reminders-consumed"}

// BrokerSettings make the short retention time of a Workload effective.
var BrokerSettings = []string{"log.retention.check.interval.ms=1000"}

// Workload is the clients of a run, and the record of what they were told.
type Workload struct {
	nodes  rig.Nodes
	topics []*topic

	stopProducing, stopAll context.CancelFunc
	producing              sync.WaitGroup
}

// Start creates the topics and starts the clients. It returns when every partition delivers messages.
func Start(ctx context.Context, bootstrap string, nodes rig.Nodes, seed uint64) (*Workload, error) {
	alive, stopAll := context.WithCancel(ctx)
	producing, stopProducing := context.WithCancel(alive)
	w := &Workload{nodes: nodes, stopProducing: stopProducing, stopAll: stopAll}
	seeds := rand.New(rand.NewPCG(seed, 0))
	for i, retention := range []time.Duration{retention, 0} {
		t, err := newTopic(alive, bootstrap, nodes, Topics[i], retention)
		if err != nil {
			w.Close()
			return nil, err
		}
		w.topics = append(w.topics, t)
		transact := func(ctx context.Context, rng *rand.Rand) { t.transact(ctx, alive, rng) }
		for _, run := range []func(context.Context, *rand.Rand){t.produce, transact, t.cancelSome} {
			rng := rand.New(rand.NewPCG(seed, seeds.Uint64()))
			w.producing.Go(func() { run(producing, rng) })
		}
		positions := make(chan kadm.Offsets)
		go t.read(alive, positions)
		go t.commit(alive, positions)
	}
	if err := w.AwaitProgress(ctx); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// Progress returns a counter for each thing that must keep happening, under the words for its standstill.
func (w *Workload) Progress() map[string]int64 {
	counters := map[string]int64{}
	for _, t := range w.topics {
		for p := range int32(Partitions) {
			counters[fmt.Sprintf("%s-%d releases no messages", t.name, p)] = t.history.Deliveries(p)
		}
	}
	return counters
}

// AwaitProgress waits until every partition delivers messages. It returns early if a check has failed.
func (w *Workload) AwaitProgress(ctx context.Context) error {
	return rig.AwaitGrowth(ctx, w.nodes, w.Progress, w.Failures)
}

// Failures returns everything that has gone wrong so far. It sends no request.
func (w *Workload) Failures() (err error) {
	for _, t := range w.topics {
		err = errors.Join(err, t.failures())
	}
	return err
}

func (w *Workload) counts() (n history.DelayCounts) {
	for _, t := range w.topics {
		t.history.AddCounts(&n)
	}
	return n
}

// Check notes which originals have been deleted, and returns everything that has gone wrong so far.
func (w *Workload) Check(ctx context.Context) (err error) {
	for _, t := range w.topics {
		err = errors.Join(err, t.explain(t.observeLogStart(ctx)))
	}
	return errors.Join(err, w.Failures())
}

// Finish stops the producers, and checks the fate of every message.
func (w *Workload) Finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*rig.Patience)
	defer cancel()
	defer context.AfterFunc(ctx, w.stopAll)() // a transactional producer would otherwise try for ever
	w.stopProducing()
	w.producing.Wait()
	err := rig.Together(w.topics, func(t *topic) error { return t.explain(t.drain(ctx)) })
	return errors.Join(err, w.Failures())
}

// Summary says what the run has covered.
func (w *Workload) Summary() string {
	n := w.counts()
	return fmt.Sprintf("delayed messages: %d delivered once and not early, %d of them after their original was deleted; %d aborted, %d cancelled; %d may be delivered or not",
		n.Delivered, n.Outlived, n.Aborted, n.Cancelled, n.Unchecked)
}

// Close stops the clients without any check.
func (w *Workload) Close() {
	w.stopAll()
	for _, t := range w.topics {
		t.admin.Close()
		t.producer.Close()
		t.reader.Close()
	}
}
