package ordering

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
)

const (
	topic, group     = "jobs", "jobs"
	keys             = 1000
	workersPerClient = 8
)

type options struct {
	rig.Run
	kills     int
	unordered bool
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	o.Run = rig.Run{Name: "ordering", Binary: rig.BuiltBinary, Seed: rand.Uint64()}
	f := o.Flags()
	f.IntVar(&o.kills, "kills", 20, "the number of times that a node is killed")
	f.BoolVar(&o.unordered, "unordered", false, "leave out share.ordered, to see the checks fail")
	err = f.Parse(args)
	return o, err
}

// trial is one run of the suite.
type trial struct {
	options
	cluster *rig.Cluster
	workers []*rig.Process
	journal *journal
}

// CheckRunning implements rig.Nodes.
func (t *trial) CheckRunning() error {
	return errors.Join(t.cluster.CheckRunning(), rig.Together(t.workers, (*rig.Process).CheckRunning))
}

func run(ctx context.Context, o options) error {
	return o.InDir(func(dir string) (err error) {
		t := &trial{options: o}
		t.cluster, err = rig.NewCluster(o.Binary, dir, 3, []string{
			"default.replication.factor=3", "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
			"group.share.max.delivery.count.limit=25",
		})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, rig.Together(t.workers, (*rig.Process).Kill), t.cluster.Kill()) }()
		if err := t.createQueue(ctx); err != nil {
			return err
		}
		file, err := os.Create(filepath.Join(dir, "journal"))
		if err != nil {
			return err
		}
		defer file.Close()
		t.journal = newJournal(file)
		if err := t.startWorkers(dir, file.Name()); err != nil {
			return err
		}
		return t.work(ctx)
	})
}

func (t *trial) createQueue(ctx context.Context) error {
	if err := t.cluster.Start(ctx); err != nil {
		return err
	}
	if err := rig.CreateTopic(ctx, t.cluster.Bootstrap(), topic, 1, map[string]*string{"min.insync.replicas": new("2")}); err != nil {
		return err
	}
	// The delivery limit is high enough that no job is given up.
	configs := map[string]string{"share.auto.offset.reset": "earliest", "share.retry.backoff.ms": "20", "share.delivery.count.limit": "25"}
	if !t.unordered {
		configs["share.ordered"] = "key"
	}
	return rig.ConfigureGroup(ctx, t.cluster.Bootstrap(), t, group, configs)
}

func (t *trial) work(ctx context.Context) error {
	if err := t.awaitMembers(ctx); err != nil {
		return err
	}
	p, err := startProducer(ctx, t.cluster.Bootstrap(), t.Seed, t.journal.acceptedJobs.Load)
	if err != nil {
		return err
	}
	defer p.close()
	roles := []struct{ name, topic string }{
		{"leader", topic}, {"share coordinator", meta.ShareGroupState}, {"leader", topic}, {"group coordinator", meta.ConsumerOffsets},
		{"share coordinator", meta.ShareGroupState},
	}
	for i := range t.kills {
		role := roles[i%len(roles)]
		n, err := t.killLeaderOf(ctx, role.topic)
		if err != nil {
			return fmt.Errorf("kill %d, of the %s: %w", i+1, role.name, err)
		}
		fmt.Printf("kill %d: node %d, the %s; %d jobs accepted\n", i+1, n.ID, role.name, t.journal.acceptedJobs.Load())
	}
	sent, err := p.finish(ctx)
	if err != nil {
		return err
	}
	if err := t.awaitDrained(ctx, sent); err != nil {
		return err
	}
	fmt.Printf("%d jobs of %d keys were in order through %d kills: %d deliveries, of which %d were late duplicates under an ended lock\n",
		sent, keys, t.kills, t.journal.deliveries, t.journal.lateJobs)
	return nil
}

// killLeaderOf kills the leader of a topic's only partition while the workers are busy, and starts it again once they have
// gone on without it.
func (t *trial) killLeaderOf(ctx context.Context, name string) (n *rig.Broker, err error) {
	if err := t.awaitProgress(ctx); err != nil {
		return nil, err
	}
	err = rig.Eventually(ctx, t, func(ctx context.Context) error {
		m, err := rig.Metadata(ctx, t.cluster.Nodes[0].Addr, name)
		if err != nil {
			return err
		}
		partitions := m.Topics[0].Partitions
		if len(partitions) == 0 || !rig.InSync(name, partitions[0]) {
			return fmt.Errorf("%s is not in sync", name)
		}
		n = t.cluster.Nodes[partitions[0].Leader-1]
		return n.Kill()
	})
	if err != nil {
		return nil, err
	}
	if err := t.awaitProgress(ctx); err != nil {
		return nil, err
	}
	return n, t.cluster.Start(ctx)
}

// awaitProgress waits until each client has had more acknowledgements confirmed than it can have had in flight.
func (t *trial) awaitProgress(ctx context.Context) error {
	const pollsPerStep = 4 * workersPerClient
	return rig.AwaitGrowth(ctx, t, func() map[string]int64 {
		_ = t.journal.follow() // AwaitGrowth asks for the failure next
		steps := map[string]int64{}
		for _, client := range clients {
			steps["the workers of "+client+" finish no jobs"] = t.journal.byClient[client] / pollsPerStep
		}
		return steps
	}, t.journal.follow)
}

// awaitDrained waits until the workers have accepted every job, and the group has stored that.
func (t *trial) awaitDrained(ctx context.Context, sent int64) error {
	err := rig.Eventually(ctx, t, func(ctx context.Context) error {
		if t.journal.follow() != nil {
			return nil
		}
		if accepted := t.journal.acceptedJobs.Load(); accepted != sent || len(t.journal.late) > 0 {
			return fmt.Errorf("%d of %d jobs are accepted, and %d workers hold a late duplicate", accepted, sent, len(t.journal.late))
		}
		return rig.WithAdmin(t.cluster.Bootstrap(), func(adm *kadm.Client) error {
			described, err := adm.DescribeShareGroupOffsets(ctx, group)
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(described[group].Offsets.Sorted(), func(o kadm.ShareOffset) bool { return o.StartOffset == sent }) {
				return fmt.Errorf("the group has not reached offset %d: %+v", sent, described[group])
			}
			return nil
		})
	})
	return errors.Join(err, t.journal.follow())
}
