package scale

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/test/rig"
)

func (c *cluster) manyNodes(ctx context.Context) error {
	spread := partitions{topics: 300, each: 1} // so that every node leads some, which the workload alone does not achieve
	if err := spread.create(ctx, c, 3); err != nil {
		return err
	}
	// The pace is slow, because all nodes share the processors and the disk.
	workload, err := rig.StartWorkload(ctx, c.Bootstrap(), c, 1, 200*time.Millisecond)
	if err != nil {
		return err
	}
	defer workload.Close()
	if err := errors.Join(spread.write(ctx, c, 0), rig.Sleep(ctx, 15*time.Second/time.Duration(c.divisor))); err != nil {
		return err
	}
	firstLeader := func(_ string, p kmsg.MetadataResponseTopicPartition) bool { return p.LeaderEpoch == 0 }
	if err := rig.CheckViews(ctx, c.Nodes, firstLeader); err != nil {
		return fmt.Errorf("a leader has changed although nothing has failed: %w", err)
	}
	controller, _, err := rig.Quorum(ctx, c.Nodes[0].Addr)
	if err != nil {
		return err
	}
	for i, victim := range []*rig.Broker{c.Nodes[len(c.Nodes)-1], c.Nodes[controller-1]} {
		failOver := func() error { return errors.Join(victim.Kill(), spread.write(ctx, c, i+1)) }
		err := errors.Join(
			c.timed(fmt.Sprintf("kill node %d, until writes succeed", victim.ID), 10*time.Second, failOver),
			c.timed("start it, until all replicas are in sync", 10*time.Second, func() error { return c.Start(ctx) }),
			workload.AwaitProgress(ctx))
		if err != nil {
			return err
		}
	}
	return errors.Join(workload.Finish(ctx), c.checkResources(256<<20))
}
