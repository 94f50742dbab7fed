package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/defaults"
)

// A benchmarkFault hits a node that is not the active controller. That node is called the victim.
type benchmarkFault string

const (
	frozenVictim   benchmarkFault = "frozen disk"
	isolatedVictim benchmarkFault = "leader cut from its followers"
	oneCutLink     benchmarkFault = "one cut link" // between the two nodes that are not the active controller
)

var benchmarkFaults = []benchmarkFault{frozenVictim, isolatedVictim, oneCutLink}

const (
	// sampleInterval is the resolution of a gap.
	sampleInterval = 50 * time.Millisecond
	// startLimit allows for three JVMs on a busy machine, which can take longer than rig.Patience.
	startLimit = 3 * time.Minute
)

// A measurement is one fault of the benchmark with one product.
type measurement struct {
	Product        string
	Fault          benchmarkFault
	KafkaClusterID string
}

// run returns when no process runs and no disk is frozen.
func (m *measurement) run(ctx context.Context, o options, j job) (gaps, error) {
	t := &trial{options: o, job: j}
	if err := t.openLogs(); err != nil {
		return nil, err
	}
	c := &cluster{topology: threeNodes, program: j.Binary, timeline: t.timeline}
	t.cluster = c
	defer c.close(false)
	if err := c.prepare(j, schedule{}, false); err != nil {
		return nil, err
	}
	if err := m.start(ctx, c); err != nil {
		return nil, err
	}
	t.timeline.Print("the cluster has started")
	w, err := t.startLibrary(ctx, defaults.Librdkafka)
	if err != nil {
		return nil, err
	}
	clients := w.clients.(*defaults.Workload)
	defer clients.Close()
	controller, err := arrangeRoles(ctx, c, clients)
	if err != nil {
		return nil, err
	}
	t.timeline.Printf("%s; node %d is the victim, and node %d the active controller", m.Fault, nodeAfter(controller, 1), controller)
	meter := newGapMeter(clients.RoleOf)
	meter.sample(clients.Progress(), time.Now())
	undo, err := m.Fault.inject(c, controller)
	if err != nil {
		return nil, err
	}
	for end := time.Now().Add(o.benchmark.duration); time.Now().Before(end) && err == nil; {
		err = rig.Sleep(ctx, sampleInterval)
		meter.sample(clients.Progress(), time.Now())
	}
	t.timeline.Print("longest gaps: ", meter.longest)
	return meter.longest, errors.Join(err, undo(), c.CheckRunning(), clients.Failures())
}

// start starts the nodes, and returns when they are in sync.
func (m *measurement) start(ctx context.Context, c *cluster) error {
	if err := forEach(c.nodes, m.configure); err != nil {
		return err
	}
	deadline := time.Now().Add(startLimit)
	err := c.start(ctx)
	for errors.Is(err, context.DeadlineExceeded) && time.Now().Before(deadline) {
		err = c.awaitInSync(ctx)
	}
	return err
}

// configure replaces the tester's settings. Both products get the same file, and keep their default time-outs.
func (m *measurement) configure(n *node) error {
	lines := append(n.cluster.memberProperties(n.id),
		"log.dirs="+n.disks[0].logDir(),
		fmt.Sprint("default.replication.factor=", replicationFactor),
		"min.insync.replicas=2",
		"group.initial.rebalance.delay.ms=0",
		"offsets.topic.num.partitions=1",
		fmt.Sprint("transaction.state.log.num.partitions=", defaults.Coordinators))
	file, program := n.base+".properties", n.cluster.program
	n.flags = []string{"--config", file}
	if m.Product == kafka {
		program, n.flags = launch.Script, []string{kafka, file, m.KafkaClusterID}
	}
	return errors.Join(n.install(program), os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

// nodeAfter returns the node that follows id by some steps, in a ring of three.
func nodeAfter(id, steps int32) int32 { return (id-1+steps)%threeNodes.nodes + 1 }

// arrangeRoles makes the victim the leader of partition 0 of every topic, and each other node that of another partition.
// The victim then coordinates the consumer group and one transactional producer. arrangeRoles returns the active
// controller once all clients have found the new leaders.
func arrangeRoles(ctx context.Context, c *cluster, clients *defaults.Workload) (controller int32, err error) {
	if _, controller, err = c.observe(ctx); err != nil {
		return 0, err
	}
	check := func(ctx context.Context) error {
		return rig.WithAdmin(c.bootstrap(), func(admin *kadm.Client) error { return moveLeaders(ctx, admin, controller) })
	}
	if err := c.eventually(ctx, check); err != nil {
		return 0, err
	}
	if err := errors.Join(c.awaitInSync(ctx), rig.AwaitGrowth(ctx, c, clients.Progress, clients.Failures)); err != nil {
		return 0, err
	}
	_, now, err := c.observe(ctx)
	if err == nil && now != controller {
		err = fmt.Errorf("the controller has moved from node %d to node %d before the fault", controller, now)
	}
	return controller, errors.Join(err, check(ctx))
}

// moveLeaders returns nil if every partition has its planned replicas and leader. Otherwise it asks for them.
func moveLeaders(ctx context.Context, admin *kadm.Client, controller int32) error {
	m, err := admin.Metadata(ctx)
	if err != nil {
		return err
	}
	var assignments kadm.AlterPartitionAssignmentsReq
	var misplaced kadm.TopicsSet
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		leader := nodeAfter(controller, 1+p.Partition)
		replicas := []int32{leader, nodeAfter(leader, 1), nodeAfter(leader, 2)}
		if p.Leader != leader || !slices.Equal(p.Replicas, replicas) {
			assignments.Assign(p.Topic, p.Partition, replicas)
			misplaced.Add(p.Topic, p.Partition)
		}
	})
	if len(misplaced) == 0 {
		return nil
	}
	assigned, assignErr := admin.AlterPartitionAssignments(ctx, assignments)
	_, electErr := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, misplaced)
	return errors.Join(fmt.Errorf("the partitions %v do not have the planned leaders", misplaced.Sorted()), assignErr, assigned.Error(), electErr)
}

// inject starts the fault. A cut drops the packets of both directions, and clients still reach every node.
func (f benchmarkFault) inject(c *cluster, controller int32) (undo func() error, err error) {
	victim, third := nodeAfter(controller, 1), nodeAfter(controller, 2)
	if f == frozenVictim {
		d := c.node(victim).disks[0]
		return d.Thaw, d.Freeze()
	}
	cuts := []cut{{link: link{victim, third}}, {link: link{third, victim}}}
	if f == isolatedVictim {
		cuts = append(cuts, cut{link: link{victim, controller}}, cut{link: link{controller, victim}})
	}
	return func() error { return c.network.setCuts(nil) }, c.network.setCuts(cuts)
}
