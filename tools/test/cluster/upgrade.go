package cluster

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/workqueue"
)

// upgrade takes a cluster under load from an old program to a new one.
type upgrade struct {
	cluster   *cluster
	workload  *rig.Workload
	old, new  string // the programs
	sameLevel bool   // both have the same highest feature level, so there is none to raise
}

// runUpgrade upgrades a cluster that has started with the old program.
func (t *trial) runUpgrade(ctx context.Context) error {
	t.cluster.program = t.job.Binary
	return (&upgrade{cluster: t.cluster, workload: t.records, old: t.options.oldBinary, new: t.job.Binary}).run(ctx)
}

func (u *upgrade) run(ctx context.Context) error {
	u.sameLevel = u.cli(ctx, true, "already at", "cluster upgrade --dry-run") == nil
	if u.sameLevel {
		u.cluster.timeline.Print("both programs have the same feature level, so none will be raised")
	}
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"upgrade two nodes", func(ctx context.Context) error { return u.replace(ctx, u.new, 1, 2) }},
		{"the level is not raised while a node is old", u.wantUpgradeRefused},
		{"each version takes over from the other", u.killControllers},
		{"upgrade the last node", func(ctx context.Context) error { return u.replace(ctx, u.new, 3) }},
		{"roll all nodes back", func(ctx context.Context) error { return u.replace(ctx, u.old, 3, 2, 1) }},
		{"upgrade all nodes", func(ctx context.Context) error { return u.replace(ctx, u.new, 1, 2, 3) }},
		{"raise the level, which keeps the old version out", u.raiseLevel},
		{"all features work", u.useFeatures},
		{"work queues work", u.useWorkQueues},
		{"the replicas agree", func(ctx context.Context) error { return u.cli(ctx, true, "no differences", "verify --cluster") }},
	} {
		u.cluster.timeline.Print(step.name)
		if err := step.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		if err := u.workload.Check(ctx); err != nil {
			return fmt.Errorf("after the step %q: %w", step.name, err)
		}
	}
	return nil
}

// replace restarts nodes one by one with another program.
func (u *upgrade) replace(ctx context.Context, program string, ids ...int32) error {
	for _, id := range ids {
		n := u.cluster.node(id)
		if err := n.stop(ctx); err != nil {
			return err
		}
		if err := u.restart(ctx, n, program); err != nil {
			return fmt.Errorf("node %d: %w", id, err)
		}
	}
	return nil
}

// restart starts a node that is down. The cluster must serve before and after.
func (u *upgrade) restart(ctx context.Context, n *node, program string) error {
	if err := u.workload.AwaitProgress(ctx); err != nil {
		return err
	}
	if err := n.install(program); err != nil {
		return err
	}
	if err := n.start(); err != nil {
		return err
	}
	if err := u.cluster.awaitInSync(ctx); err != nil {
		return err
	}
	return u.workload.AwaitProgress(ctx)
}

// killControllers kills the controller until the old node 3 has had that role, and once more.
func (u *upgrade) killControllers(ctx context.Context) error {
	const maxKills = 30
	for range maxKills {
		_, controller, err := u.cluster.observe(ctx)
		if err != nil {
			return err
		}
		n := u.cluster.node(controller)
		program := u.new
		if n.id == 3 {
			program = u.old
			if err := u.wantUpgradeRefused(ctx); err != nil {
				return err
			}
		}
		if err := n.kill(); err != nil {
			return err
		}
		if err := u.restart(ctx, n, program); err != nil || n.id == 3 {
			return err
		}
	}
	return fmt.Errorf("node 3 was not elected in %d elections", maxKills)
}

func (u *upgrade) wantUpgradeRefused(ctx context.Context) error {
	if u.sameLevel {
		return nil
	}
	return u.cli(ctx, false, " 3 ", "cluster upgrade --yes")
}

func (u *upgrade) useFeatures(ctx context.Context) error {
	for _, line := range []string{
		"topic create small --partitions 3 --replicas 2", "topic alter small --replicas 3 --yes",
		"cluster voter remove 3", "cluster voter add 3", "quota set user=carol --produce 10MiB",
		"topic create queue --set retention.consumed.groups=workers", "topic create delayed --set queue.features=delay",
	} {
		if err := u.cli(ctx, true, "", line); err != nil {
			return err
		}
	}
	if err := u.cluster.awaitInSync(ctx); err != nil {
		return err
	}
	return u.commitTransaction(ctx)
}

// useWorkQueues runs the workload that needs the new feature level.
func (u *upgrade) useWorkQueues(ctx context.Context) error {
	w, err := workqueue.Start(ctx, u.cluster.bootstrap(), u.cluster, 1)
	if err != nil {
		return err
	}
	defer w.Close()
	return w.Finish(ctx)
}

// commitTransaction writes one record to the topic small.
func (u *upgrade) commitTransaction(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	client, err := kgo.NewClient(kgo.WithContext(ctx), kgo.SeedBrokers(strings.Split(u.cluster.bootstrap(), ",")...), kgo.TransactionalID("upgrade"))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "small"}).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}

func (u *upgrade) raiseLevel(ctx context.Context) error {
	if u.sameLevel {
		return nil
	}
	if err := u.cli(ctx, true, "Raised", "cluster upgrade --yes"); err != nil {
		return err
	}
	u.cluster.timeline.Print("the feature level is now ", meta.HighestLevel)
	n := u.cluster.nodes[2]
	if err := n.stop(ctx); err != nil {
		return err
	}
	if err := u.workload.AwaitProgress(ctx); err != nil {
		return err
	}
	if err := n.install(u.old); err != nil {
		return err
	}
	if err := n.start(); err != nil {
		return err
	}
	select {
	case <-n.process.Ended():
	case <-time.After(rig.Patience):
		return n.process.Explain(fmt.Errorf("node %d is still running", n.id))
	}
	if output, _ := os.ReadFile(n.process.Log); !strings.Contains(string(output), fmt.Sprint("the cluster is at feature level ", meta.HighestLevel)) {
		return n.process.Explain(fmt.Errorf("node %d has exited without naming the feature level", n.id))
	}
	if err := n.discard(); err != nil {
		return err
	}
	return u.restart(ctx, n, u.new)
}

// cli runs a verb of the new program, and checks its outcome and that its output contains want.
func (u *upgrade) cli(ctx context.Context, succeeds bool, want, line string) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	output, err := u.cluster.cli(ctx, u.cluster.bootstrap(), line)
	if (err == nil) != succeeds || !strings.Contains(output, want) {
		return fmt.Errorf("millrace %s: got %q and %v; want %q, and success: %v", line, output, err, want, succeeds)
	}
	return nil
}
