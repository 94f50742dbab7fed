package nodes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

// probeTopic has a partition for each node. Writes to it show when a failover is complete.
const probeTopic = "probe"

// pace is slow, because all nodes share the processors and the disk.
var pace = rig.Pace{Every: 20 * time.Millisecond, Burst: 2, ValueBytes: 1024}

// trial is one run of the suite.
type trial struct {
	*options
	cluster   *rig.Cluster
	histories map[string]*history.History // by topic
	producers []*rig.Producer
	probe     *kgo.Client
}

func (t *trial) run(ctx context.Context) (err error) {
	if err := timed("form the cluster", func() error { return t.start(ctx) }); err != nil {
		return err
	}
	defer t.closeClients()
	if err := timed("create the topics", func() error { return t.createTopics(ctx) }); err != nil {
		return err
	}
	if err := t.underLoad(ctx, func() error { return errors.Join(t.writeProbes(ctx), rig.Sleep(ctx, 5*time.Second)) }); err != nil {
		return err
	}
	if err := t.reportIdle(ctx); err != nil {
		return err
	}
	firstLeader := func(_ string, p kmsg.MetadataResponseTopicPartition) bool { return p.LeaderEpoch == 0 }
	if err := rig.CheckViews(ctx, t.cluster.Nodes, firstLeader); err != nil {
		return fmt.Errorf("a leader has changed although nothing has failed: %w", err)
	}
	if err := t.underLoad(ctx, func() error { return t.killAndRestart(ctx, "a broker", t.cluster.Nodes[t.nodes-1]) }); err != nil {
		return err
	}
	controller, _, err := rig.Quorum(ctx, t.cluster.Nodes[0].Addr)
	if err != nil {
		return err
	}
	if err := t.underLoad(ctx, func() error { return t.killAndRestart(ctx, "the controller", t.cluster.Nodes[controller-1]) }); err != nil {
		return err
	}
	return t.verify(ctx)
}

func timed(what string, f func() error) error {
	begin := time.Now()
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	fmt.Printf("%-52s %.2f s\n", what, time.Since(begin).Seconds())
	return nil
}

// start starts the nodes that do not run, and waits until all agree that every replica is in sync. It asks seldom, so
// that it does not slow them down.
func (t *trial) start(ctx context.Context) error {
	if err := t.cluster.Launch(); err != nil {
		return err
	}
	return rig.EventuallyWithin(ctx, t.cluster, rig.Patience, 200*time.Millisecond, func(ctx context.Context) error {
		return rig.CheckViews(ctx, t.cluster.Nodes, rig.InSync)
	})
}

func (t *trial) createTopics(ctx context.Context) (err error) {
	addr := t.cluster.Bootstrap()
	t.histories = map[string]*history.History{}
	for i := range t.topics {
		topic, h := fmt.Sprint("topic-", i), history.New()
		if err := rig.CreateTopic(ctx, addr, topic, t.perTopic, nil); err != nil {
			return err
		}
		p, err := rig.NewProducer(addr, topic, int32(i), 1, h)
		if err != nil {
			return err
		}
		p.Pace, t.histories[topic], t.producers = pace, h, append(t.producers, p)
	}
	if err := rig.CreateTopic(ctx, addr, probeTopic, t.nodes, nil); err != nil {
		return err
	}
	t.probe, err = kgo.NewClient(append(rig.ClientOptions(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	if err != nil {
		return err
	}
	return t.start(ctx)
}

func (t *trial) closeClients() {
	for _, p := range t.producers {
		p.Close()
	}
	if t.probe != nil {
		t.probe.Close()
	}
}

// underLoad calls f while the producers run, and then waits until all their records are acknowledged.
func (t *trial) underLoad(ctx context.Context, f func() error) error {
	producing, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, p := range t.producers {
		running.Go(func() { p.Run(producing, t.perTopic) })
	}
	err := f()
	stop()
	running.Wait()
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	return errors.Join(err, rig.Together(t.producers, func(p *rig.Producer) error { return p.Flush(ctx) }))
}

// writeProbes writes a record with acks=all to each partition of probeTopic.
func (t *trial) writeProbes(ctx context.Context) error {
	results := make(chan error, t.nodes)
	for i := range int32(t.nodes) {
		t.probe.Produce(ctx, &kgo.Record{Topic: probeTopic, Partition: i}, func(_ *kgo.Record, err error) { results <- err })
	}
	timeout := time.After(rig.Patience) // an idempotent producer does not give up a record that it has sent
	for range t.nodes {
		select {
		case err := <-results:
			if err != nil {
				return err
			}
		case <-timeout:
			return fmt.Errorf("a write to %s is not acknowledged after %v", probeTopic, rig.Patience)
		}
	}
	return nil
}

func (t *trial) killAndRestart(ctx context.Context, who string, n *rig.Broker) error {
	if err := rig.Sleep(ctx, time.Second); err != nil {
		return err
	}
	err := timed("kill "+who+", until writes succeed", func() error { return errors.Join(n.Kill(), t.writeProbes(ctx)) })
	if err != nil {
		return err
	}
	return timed("start it, until all replicas are in sync", func() error { return t.start(ctx) })
}

// verify reads all topics back.
func (t *trial) verify(ctx context.Context) error {
	addr := t.cluster.Bootstrap()
	var findings rig.Findings
	var records int64
	for topic, h := range t.histories {
		err := rig.WithAdmin(addr, func(adm *kadm.Client) error {
			ends, err := rig.EndOffsets(ctx, adm, topic)
			if err != nil || len(ends) != t.perTopic {
				return errors.Join(fmt.Errorf("got the end offsets of %d partitions of %s", len(ends), topic), err)
			}
			return findings.CheckTopic(ctx, addr, topic, h, ends)
		})
		if err != nil {
			return err
		}
		_, acknowledged, _ := h.Counts()
		records += acknowledged
	}
	if err := rig.Anomalies(findings.List()); err != nil {
		return err
	}
	fmt.Printf("all %d acknowledged records are there, once and in order\n", records)
	return nil
}
