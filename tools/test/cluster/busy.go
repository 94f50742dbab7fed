package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/defaults"
)

const (
	busyProcesses = 16
	// Each disk stalls for busyStall, with up to busyStallInterval between two stalls.
	busyStall         = time.Second
	busyStallInterval = 10 * time.Second
	// mostLeaderChanges is how often a partition may change its leader.
	mostLeaderChanges = 2
)

// runBusy checks that the cluster does not take a busy node for a sick one.
func (t *trial) runBusy(ctx context.Context) error {
	defer t.watch(ctx)()
	if err := t.settle(ctx); err != nil {
		return err
	}
	epochsBefore, err := t.leaderEpochs(ctx)
	if err != nil {
		return err
	}
	errorsBefore := t.clientErrors()
	if err := t.keepBusy(ctx); err != nil {
		return err
	}
	if err := t.settle(ctx); err != nil {
		return err
	}
	epochs, err := t.leaderEpochs(ctx)
	most := int32(0)
	for partition, before := range epochsBefore {
		changes := epochs[partition] - before
		most = max(most, changes)
		if changes > mostLeaderChanges {
			err = errors.Join(err, fmt.Errorf("busy: %s has changed its leader %d times", partition, changes))
		}
	}
	t.timeline.Printf("no partition has changed its leader more than %d times", most)
	for w, all := range t.clientErrors() {
		if added := all[len(errorsBefore[w]):]; len(added) > 0 {
			err = errors.Join(err, fmt.Errorf("busy: clients got %d errors, the first %s", len(added), added[0]))
		}
	}
	return err
}

// keepBusy runs the busy processes and stalls the disks, for the duration of --busy-duration.
func (t *trial) keepBusy(ctx context.Context) error {
	for range busyProcesses {
		p := launch.NewProcess("busy process", os.DevNull, "sh", "-c", "while :; do :; done")
		if err := p.Start(); err != nil {
			return err
		}
		defer p.Kill()
	}
	during, cancel := context.WithTimeout(ctx, t.options.busyDuration)
	defer cancel()
	err := rig.Together(t.cluster.nodes, func(n *node) error {
		for rng := rand.New(rand.NewPCG(t.schedule.seed, uint64(n.id))); ; {
			if rig.Sleep(during, time.Duration(rng.Int64N(int64(busyStallInterval-busyStall)))+busyStall) != nil {
				return nil
			}
			t.timeline.Printf("the disk of node %d stalls", n.id)
			if err := n.disks[0].stall(during, busyStall); err != nil {
				return err
			}
		}
	})
	return errors.Join(err, context.Cause(ctx))
}

// leaderEpochs returns that of each partition. It rises with each change of the leader.
func (t *trial) leaderEpochs(ctx context.Context) (map[string]int32, error) {
	m, err := t.cluster.metadata(ctx)
	if err != nil {
		return nil, err
	}
	epochs := map[string]int32{}
	for _, topic := range m.Topics {
		for _, p := range topic.Partitions {
			epochs[fmt.Sprintf("%s-%d", *topic.Topic, p.Partition)] = p.LeaderEpoch
		}
	}
	return epochs, nil
}

// clientErrors returns the errors that the clients with default settings have got so far.
func (t *trial) clientErrors() map[*defaults.Workload][]string {
	errs := map[*defaults.Workload][]string{}
	for _, w := range t.workloads {
		if d, ok := w.clients.(*defaults.Workload); ok {
			errs[d] = d.ClientErrors()
		}
	}
	return errs
}
