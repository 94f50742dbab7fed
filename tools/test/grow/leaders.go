package grow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
)

// pollEvery is how often each node is asked for the leaders.
const pollEvery = 25 * time.Millisecond

// leaderWatch polls the metadata of every node, and records the first partition that has no live leader.
type leaderWatch struct {
	stop func() // returns when the polling has ended

	mu sync.Mutex
	// excused are the partitions whose leader has been killed. They may be without a leader.
	excused []meta.TopicPartition
	answers int
	found   error
}

func watchLeaders(ctx context.Context, addresses []string) *leaderWatch {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	w := &leaderWatch{stop: func() { cancel(); polling.Wait() }}
	for _, addr := range addresses {
		polling.Go(func() { w.poll(ctx, addr) })
	}
	return w
}

func (w *leaderWatch) poll(ctx context.Context, addr string) {
	client, err := kgo.NewClient(rig.ClientOptions(addr)...)
	if err != nil {
		w.fail(err)
		return
	}
	defer client.Close()
	for ; ctx.Err() == nil; time.Sleep(pollEvery) {
		excused := w.currentExcuses() // they may end while the answer is under way
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
		if err != nil {
			continue // the node is not running
		}
		if err := checkLeaders(m, slices.Concat(excused, w.currentExcuses())); err != nil {
			w.fail(fmt.Errorf("at %s, the node at %s said: %w", time.Now().Format("15:04:05.000"), addr, err))
		}
		w.mu.Lock()
		w.answers++
		w.mu.Unlock()
	}
}

func checkLeaders(m *kmsg.MetadataResponse, excused []meta.TopicPartition) error {
	live := rig.LiveBrokers(m)
	for id, p := range partitionsOf(m) {
		if !slices.Contains(live, p.Leader) && !slices.Contains(excused, id) {
			return fmt.Errorf("%v has leader %d, replicas %v and ISR %v; the live brokers are %v", id, p.Leader, p.Replicas, p.ISR, live)
		}
	}
	return nil
}

// excuse replaces the partitions that may be without a leader.
func (w *leaderWatch) excuse(partitions []meta.TopicPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.excused = partitions
}

func (w *leaderWatch) currentExcuses() []meta.TopicPartition {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.excused
}

func (w *leaderWatch) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.found = cmp.Or(w.found, err)
}

func (w *leaderWatch) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.found
}
