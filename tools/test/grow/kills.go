package grow

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
)

// The kills must land during the moves on a machine of any speed. So each partition first gets a backlog. Before each kill,
// the moves run slowly until a copy is seen to grow. Then the throttle lets them copy only as much as is produced, so
// that they cannot finish. The rates are in bytes per second.
const (
	backlogBytes = 3 << 20
	slowRate     = 256 << 10
	holdRate     = 0
	normalRate   = 64 << 20
)

// copying is a new replica of the workload's topic that is not in sync yet.
type copying struct {
	partition meta.TopicPartition
	target    int32
}

// roles choose the victims. A role that no node has gives -1.
var roles = []struct {
	name   string
	choose func(*cluster, state, copying) int32
}{
	{"the controller", func(_ *cluster, s state, _ copying) int32 { return s.controller }},
	{"the source", func(_ *cluster, s state, c copying) int32 { return s.partitions[c.partition].Leader }},
	{"the target", func(_ *cluster, _ state, c copying) int32 { return c.target }},
	{"the draining broker", func(c *cluster, _ state, _ copying) int32 {
		if c.draining != nil {
			return c.draining.ID
		}
		return -1
	}},
}

// awaitBacklog waits until the first node has backlogBytes of every partition.
func (t *trial) awaitBacklog(ctx context.Context) error {
	for index := range int32(rig.WorkloadPartitions) {
		id := meta.TopicPartition{Topic: rig.WorkloadTopic, Partition: index}
		err := rig.Eventually(ctx, t.cluster, func(ctx context.Context) error {
			size, err := sizeOf(ctx, t.cluster.Nodes[0], id)
			if err == nil && size < backlogBytes {
				err = fmt.Errorf("%v has only %d bytes", id, size)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// moveWithKills runs a command that moves replicas, and meanwhile kills and restarts a node of each role in turn.
func (t *trial) moveWithKills(ctx context.Context, command string) error {
	if err := t.throttle(ctx, holdRate); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- t.runClient(ctx, command) }()
	for _, role := range roles {
		c, err := t.awaitCopying(ctx)
		if err != nil {
			return err
		}
		s, err := t.cluster.observe(ctx)
		if err != nil {
			return err
		}
		victim := t.cluster.node(role.choose(t.cluster, s, c))
		if victim == nil {
			continue
		}
		logf("kill -9 %s, node %d, while %v is copied from node %d to node %d", role.name, victim.ID, c.partition, s.partitions[c.partition].Leader, c.target)
		if err := t.killAndRestart(ctx, victim, s, c); err != nil {
			return fmt.Errorf("kill %s: %w", role.name, err)
		}
		select {
		case err := <-ended:
			return errors.Join(errors.New("the command has ended before its moves"), err)
		default:
		}
	}
	if err := t.throttle(ctx, normalRate); err != nil {
		return err
	}
	return <-ended
}

func (t *trial) throttle(ctx context.Context, rate int) error {
	cmd := t.client(ctx, fmt.Sprint("bin/millrace config set reassignment.throttled.rate=", rate))
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("set the throttle: %w: %s", err, output)
	}
	return nil
}

// awaitCopying returns a new replica that is growing, but lacks at least half of the backlog. The moves are held again
// when it returns.
func (t *trial) awaitCopying(ctx context.Context) (c copying, err error) {
	if err := t.throttle(ctx, slowRate); err != nil {
		return c, err
	}
	sizes := map[copying]int64{}
	err = rig.Eventually(ctx, t.cluster, func(ctx context.Context) error {
		s, err := t.cluster.observe(ctx)
		if err != nil {
			return err
		}
		for id, move := range s.moves {
			source := t.cluster.node(s.partitions[id].Leader)
			if id.Topic != rig.WorkloadTopic || source == nil {
				continue
			}
			for _, target := range move.AddingReplicas {
				c = copying{id, target}
				copied, targetErr := sizeOf(ctx, t.cluster.node(target), id)
				total, sourceErr := sizeOf(ctx, source, id)
				if err := errors.Join(targetErr, sourceErr); err != nil {
					return err
				}
				if earlier, ok := sizes[c]; ok && copied > earlier && total-copied > backlogBytes/2 {
					return nil
				}
				sizes[c] = copied
			}
		}
		return fmt.Errorf("none of the %d moves is copying %s", len(s.moves), rig.WorkloadTopic)
	})
	return c, errors.Join(err, t.throttle(ctx, holdRate))
}

func (t *trial) killAndRestart(ctx context.Context, victim *rig.Broker, before state, c copying) error {
	var led, unavailable []meta.TopicPartition
	for id, p := range before.partitions {
		if p.Leader == victim.ID {
			led = append(led, id)
			if len(p.ISR) == 1 {
				unavailable = append(unavailable, id)
			}
		}
	}
	t.leaders.excuse(led)
	if err := errors.Join(t.cluster.CheckRunning(), victim.Kill()); err != nil {
		return err
	}
	t.kills++
	failedOver := func(topic string, p kmsg.MetadataResponseTopicPartition) bool {
		return p.Leader >= 0 && p.Leader != victim.ID || slices.Contains(unavailable, meta.TopicPartition{Topic: topic, Partition: p.Partition})
	}
	if err := rig.Eventually(ctx, t.cluster, func(ctx context.Context) error { return rig.CheckViews(ctx, t.cluster.Running(), failedOver) }); err != nil {
		return fmt.Errorf("failover: %w", err)
	}
	t.leaders.excuse(unavailable)
	after, err := t.cluster.observe(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(after.moves[c.partition].AddingReplicas, c.target) || slices.Contains(after.partitions[c.partition].ISR, c.target) {
		return fmt.Errorf("the copy of %v to node %d did not outlast the kill", c.partition, c.target)
	}
	if len(unavailable) == 0 {
		if err := t.workload.AwaitProgress(ctx); err != nil {
			return err
		}
	}

	if err := victim.Start(); err != nil {
		return err
	}
	if err := t.cluster.awaitInSync(ctx); err != nil {
		return fmt.Errorf("restart: %w", err)
	}
	t.leaders.excuse(nil)
	return errors.Join(t.workload.AwaitProgress(ctx), t.workload.Check(ctx), t.leaders.failure())
}
