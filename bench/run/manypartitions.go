package main

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"millrace/bench/load/measure"
	"millrace/bench/load/result"
)

const (
	partitionsPerTopic = 100
	// recordsPerPartition is an average. The records are placed by key, which leaves one partition in twenty empty.
	recordsPerPartition = 3
)

// measurePartitions creates many partitions, writes to them, observes the idle nodes, and kills one that is not the
// controller. It leaves that node dead, because Kafka takes minutes to recover this many partitions.
func (s *clusterSuite) measurePartitions(ctx context.Context, n *nodes) error {
	keep := func(x result.Phase) error {
		x.Partitions = s.partitions
		fmt.Fprintf(os.Stderr, "partitions, %s: %s for %.2f s\n", n.name, x.Phase, x.Seconds)
		return n.rows.add(row{Scenario: "partitions", Peer: n.name, Round: 1, Time: time.Now(), Phase: x})
	}
	w := replicated("produce", partitionsPerTopic, int64(recordsPerPartition*s.partitions))
	w.topics, w.keys = s.partitions/partitionsPerTopic, int(w.records)
	if err := n.o.load(ctx, n.peer, n.newTopic(), w, keep); err != nil {
		return err
	}
	if err := n.awaitInSync(ctx); err != nil {
		return err
	}
	unix.Sync()
	time.Sleep(s.idle)
	if err := s.observe(ctx, n, "idle", n.pids, keep, func() error { time.Sleep(s.idle); return ctx.Err() }); err != nil {
		return err
	}
	controller, err := n.controller(ctx)
	if err != nil {
		return err
	}
	victim := nextNode(controller)
	survivors := []int{n.pids[controller-1], n.pids[nextNode(victim)-1]}
	return s.observe(ctx, n, "failover", survivors, keep, func() error { return n.moveLeadersOff(ctx, victim, w.records) })
}

// observe measures f and the given processes as one phase.
func (s *clusterSuite) observe(ctx context.Context, n *nodes, name string, pids []int, keep func(result.Phase) error, f func() error) error {
	defer n.profile(ctx, "partitions", name)()
	stretch, err := measure.Begin(pids)
	if err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	x, err := stretch.End(result.Phase{Phase: name}, 0, nil, nil)
	if err != nil {
		return err
	}
	return keep(x)
}

// moveLeadersOff kills a node, and returns when every partition has another leader that answers with all its records.
func (n *nodes) moveLeadersOff(ctx context.Context, victim int32, records int64) error {
	if err := n.signal(victim, syscall.SIGKILL); err != nil {
		return err
	}
	survivors := n.addrsWithout(victim)
	moved := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader > 0 && p.Leader != victim }
	for _, addr := range survivors {
		if err := eventually(ctx, func(ctx context.Context) error { return checkPartitions(ctx, addr, nodeCount-1, moved) }); err != nil {
			return err
		}
	}
	return awaitRecords(ctx, survivors, records)
}
