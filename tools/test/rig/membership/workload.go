package membership

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	group          = "counters"
	partitions     = rig.WorkloadPartitions
	sessionTimeout = 2 * time.Second
)

// BrokerSettings allow the short time-outs of a Workload.
var BrokerSettings = []string{"group.consumer.min.session.timeout.ms=1000", "group.consumer.min.heartbeat.interval.ms=100"}

// Workload is the members of a run, and the record of what they were told.
type Workload struct {
	nodes   rig.Nodes
	admin   *kadm.Client
	topicID [16]byte
	owners  *history.Owners
	// members counts the members that have ended, and doubles the joins that were refused for their instance ID.
	members, doubles, commits atomic.Int64

	stop    context.CancelFunc
	running sync.WaitGroup
}

// Start starts the members, which subscribe to rig.WorkloadTopic. It returns when they commit.
func Start(ctx context.Context, bootstrap string, nodes rig.Nodes, seed uint64) (_ *Workload, err error) {
	w := &Workload{nodes: nodes, owners: history.NewOwners(partitions)}
	ctx, w.stop = context.WithCancel(ctx)
	defer func() {
		if err != nil {
			w.Close()
		}
	}()
	opts := append(rig.ImpatientOptions(bootstrap), kgo.WithContext(ctx))
	if w.admin, err = kadm.NewOptClient(opts...); err != nil {
		return nil, err
	}
	topics, err := w.admin.ListTopics(ctx, rig.WorkloadTopic)
	if err := errors.Join(err, topics.Error()); err != nil {
		return nil, err
	}
	w.topicID = topics[rig.WorkloadTopic].ID
	config := map[string]string{"consumer.session.timeout.ms": fmt.Sprint(sessionTimeout.Milliseconds()), "consumer.heartbeat.interval.ms": fmt.Sprint(pause.Milliseconds())}
	if err := rig.ConfigureGroup(ctx, bootstrap, nodes, group, config); err != nil {
		return nil, err
	}
	for i, instance := range []*string{nil, new("single"), new("doubled"), new("doubled")} {
		cl, err := kgo.NewClient(opts...)
		if err != nil {
			return nil, err
		}
		w.running.Go(func() {
			defer cl.Close()
			for rng := rand.New(rand.NewPCG(seed, uint64(i))); ctx.Err() == nil; w.members.Add(1) {
				(&member{w: w, client: cl, rng: rng, id: rig.NewMemberID(), instance: instance}).run(ctx)
			}
		})
	}
	if err := rig.AwaitGrowth(ctx, nodes, w.Progress, w.Failures); err != nil {
		return nil, err
	}
	return w, nil
}

// Progress counts the commits of all members. A counter for each partition would often stand still for a session time-out.
func (w *Workload) Progress() map[string]int64 {
	return map[string]int64{"group " + group + " cannot commit": w.commits.Load()}
}

// Failures returns everything that has gone wrong so far. It sends no request.
func (w *Workload) Failures() error { return rig.Anomalies(w.owners.Found()) }

// Finish checks that every partition still gets an owner that commits, and stops the members.
func (w *Workload) Finish(ctx context.Context) error {
	err := rig.AwaitGrowth(ctx, w.nodes, func() map[string]int64 {
		counters := map[string]int64{}
		for p := range int32(partitions) {
			counters[fmt.Sprintf("no member of group %s commits partition %d", group, p)] = w.owners.Confirmed(p)
		}
		return counters
	}, w.Failures)
	w.Close()
	return err
}

// Summary says what the run has covered.
func (w *Workload) Summary() string {
	return fmt.Sprintf("consumer group: %d commits by %d members; %d joins refused for an instance ID in use", w.commits.Load(), w.members.Load(), w.doubles.Load())
}

// Close stops the members without any check.
func (w *Workload) Close() {
	w.stop()
	w.running.Wait()
}
