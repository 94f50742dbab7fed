package cluster

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/defaults"
	"millrace/tools/test/rig/delay"
	"millrace/tools/test/rig/membership"
	"millrace/tools/test/rig/queue"
	"millrace/tools/test/rig/workqueue"
)

// pollInterval separates the attempts of a wait that costs the nodes some work.
const pollInterval = 200 * time.Millisecond

// tuning is what differs between the usual schedules and --everything.
type tuning struct {
	// settings are added to those of every node, and environment to its variables.
	settings, environment []string
	// patience bounds each wait for the cluster.
	patience time.Duration
	// tieredSegmentAge lets a replica delete its records soon after their upload, although its topic is written all the time.
	tieredSegmentAge time.Duration
	// registrationInterval separates the registrations of schemas through one broker.
	registrationInterval time.Duration
}

var usualTuning = tuning{patience: rig.Patience, tieredSegmentAge: 2 * time.Second, registrationInterval: 250 * time.Millisecond}

type cluster struct {
	tuning
	topology topology
	founding []foundingKill // see schedule
	// program is the one that the nodes start with, and the one that runs commands.
	program  string
	network  network
	nodes    []*node      // nodes[i] has the ID i+1
	security *security    // nil: plaintext
	store    *remoteStore // or nil
	timeline *log.Logger
	monitor  *monitor
}

// prepare creates the network, the disks and the nodes' files. Call close even if it fails.
func (c *cluster) prepare(j job, s schedule, secure bool) (err error) {
	c.tuning = usualTuning
	if s.duration > 0 {
		c.tuning = everythingTuning
	}
	if j.Namespaces {
		c.network, err = newNamespaceNetwork(c.topology.all())
	} else {
		c.network, err = newProxyNetwork(c.topology.all())
	}
	if err == nil && secure {
		c.security, err = newSecurity(j.Dir, c.network, c.topology.all())
	}
	if err == nil && j.Disks {
		err = mountImageDir(j.Dir)
	}
	if err == nil && s.store != nil {
		c.store, err = startStore(s.store, c.network.testerHost(), j.Dir)
	}
	if err != nil {
		return err
	}
	for _, name := range s.workloads {
		c.settings = slices.Concat(workloadSettings[name], c.settings)
	}
	if c.store != nil {
		c.settings = slices.Concat(c.store.settings, c.settings)
	}
	disks := []diskChoice{dataDisk}
	if s.metadataDisk {
		disks = append(disks, metadataDisk)
	}
	for _, id := range c.topology.all() {
		n := &node{cluster: c, id: id, addr: c.network.addresses(id).client, base: filepath.Join(j.Dir, fmt.Sprint("node", id))}
		c.nodes = append(c.nodes, n)
		for _, name := range disks {
			d, err := newDisk(j, fmt.Sprintf("node%d-%s", id, name), diskSizes[(s.seed+uint64(id))%uint64(len(diskSizes))])
			if err != nil {
				return err
			}
			n.disks = append(n.disks, d)
		}
		if err := c.configure(n); err != nil {
			return err
		}
	}
	return nil
}

// configure writes the files of a node, and sets its flags.
func (c *cluster) configure(n *node) error {
	lines := slices.Concat([]string{
		"http.listen=",
		"group.initial.rebalance.delay.ms=0",
		fmt.Sprint("offsets.topic.num.partitions=", rig.AuditGroups),
		fmt.Sprint("transaction.state.log.num.partitions=", defaults.Coordinators),
		"share.coordinator.state.topic.num.partitions=3",
		"leader.imbalance.check.interval.seconds=2",
	}, queue.BrokerSettings, workqueue.BrokerSettings, membership.BrokerSettings, delay.BrokerSettings, defaults.BrokerSettings, c.settings)
	n.flags = []string{"--config", n.base + ".properties", "--data-dir", n.disks[0].logDir()}
	for _, d := range n.chosenDisks(metadataDisk) {
		n.flags = append(n.flags, "--set", "metadata.log.dir="+d.logDir()) // --data-dir would override the file
	}
	switch {
	case !c.topology.grown:
		lines = append(lines, c.memberProperties(n.id)...)
	case n.id == 1:
		n.flags = append(n.flags, "--listen", n.addr)
	default:
		n.flags = append(n.flags, "--listen", n.addr, "--join", c.node(1).addr)
	}
	return errors.Join(os.WriteFile(n.base+".properties", []byte(strings.Join(lines, "\n")+"\n"), 0o644), n.install(c.program), n.setClock(0))
}

// memberProperties returns the configs that make a node a member of a cluster that is not grown.
func (c *cluster) memberProperties(id int32) []string {
	var voters, servers []string
	for _, voter := range sequence(1, c.topology.voters) {
		voters = append(voters, fmt.Sprintf("%d@%s", voter, c.network.addresses(voter).publicController))
		servers = append(servers, c.network.addresses(voter).publicController)
	}
	quorum := "controller.quorum.voters=" + strings.Join(voters, ",")
	if len(c.founding) > 0 {
		quorum = "controller.quorum.bootstrap.servers=" + strings.Join(servers, ",")
	}
	lines := []string{
		fmt.Sprint("node.id=", id),
		"process.roles=" + c.topology.roles(id),
		"listeners=" + strings.Join(c.listeners(id), ","),
		"controller.listener.names=CONTROLLER",
		quorum,
	}
	a := c.network.addresses(id)
	switch {
	case c.security != nil:
		lines = append(lines, c.security.properties(id)...)
	case a.replication != a.client && id >= c.topology.firstBroker:
		lines = append(lines,
			"advertised.listeners=PLAINTEXT://"+a.client+",REPLICATION://"+a.publicReplication,
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,REPLICATION:PLAINTEXT",
			"inter.broker.listener.name=REPLICATION")
	}
	return lines
}

// listeners returns those of a node of a cluster that is not grown, as NAME://HOST:PORT.
func (c *cluster) listeners(id int32) (listeners []string) {
	a := c.network.addresses(id)
	switch {
	case id < c.topology.firstBroker:
	case c.security != nil:
		listeners = c.security.brokerListeners(id)
	case a.replication != a.client:
		listeners = []string{"PLAINTEXT://" + a.client, "REPLICATION://" + a.replication}
	default:
		listeners = []string{"PLAINTEXT://" + a.client}
	}
	if id <= c.topology.voters {
		listeners = append(listeners, "CONTROLLER://"+a.controller)
	}
	return listeners
}

// start starts the nodes, and returns when they are in sync.
func (c *cluster) start(ctx context.Context) (err error) {
	if c.topology.grown {
		err = c.grow(ctx)
	} else {
		err = forEach(c.nodes, (*node).start)
	}
	if err != nil {
		return err
	}
	if err := c.disturbFounding(ctx); err != nil {
		return err
	}
	if err := c.awaitInSync(ctx); err != nil || c.security == nil {
		return err
	}
	return c.security.admitWorkload(ctx, c)
}

// grow forms the cluster with the commands of the tutorial.
func (c *cluster) grow(ctx context.Context) error {
	commandsAfter := map[int32][]string{
		1: {"topic create events"},
		3: {"cluster voter add 2 3", "topic alter --all --replicas 3"},
		5: {"cluster balance"},
	}
	for _, n := range c.nodes {
		if err := n.start(); err != nil {
			return err
		}
		if err := n.awaitReady(ctx); err != nil {
			return err
		}
		for _, line := range commandsAfter[n.id] {
			if output, err := c.cli(ctx, c.node(1).addr, line); err != nil {
				return fmt.Errorf("millrace %s: %w: %s", line, err, output)
			}
		}
	}
	return nil
}

func (c *cluster) node(id int32) *node { return c.nodes[id-1] }

func (c *cluster) brokers() []*node { return c.nodes[c.topology.firstBroker-1:] }

// bootstrap returns the client addresses, separated by commas.
func (c *cluster) bootstrap() string {
	var all []string
	for _, n := range c.brokers() {
		all = append(all, n.addr)
	}
	return strings.Join(all, ",")
}

// cli runs a command of the program as a super user, and returns its output.
func (c *cluster) cli(ctx context.Context, brokers, line string) (string, error) {
	args := slices.Concat(strings.Fields(line), []string{"--brokers", brokers}, c.security.adminFlags())
	output, err := exec.CommandContext(ctx, c.program, args...).CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

// superUser returns a client with short time-outs, unless more has others.
func (c *cluster) superUser(more ...kgo.Opt) (*kgo.Client, error) {
	opts, err := c.security.adminOptions()
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(slices.Concat(rig.ImpatientOptions(c.bootstrap()), opts, more)...)
}

// CheckRunning implements rig.Nodes.
func (c *cluster) CheckRunning() error { return forEach(c.nodes, (*node).supervise) }

func (c *cluster) eventually(ctx context.Context, f func(context.Context) error) error {
	return rig.EventuallyWithin(ctx, c, c.patience, pollInterval, f)
}

// awaitInSync waits until every broker reports that all brokers are live, and a full ISR for every partition.
func (c *cluster) awaitInSync(ctx context.Context) error {
	var brokers []*rig.Broker
	for _, n := range c.brokers() {
		brokers = append(brokers, &rig.Broker{ID: n.id, Addr: n.addr})
	}
	full := func(topic string, p kmsg.MetadataResponseTopicPartition) bool {
		return rig.InSync(topic, p) && len(p.Replicas) == replicasOf(topic)
	}
	if err := c.eventually(ctx, func(ctx context.Context) error { return rig.CheckViews(ctx, brokers, full) }); err != nil {
		return fmt.Errorf("the cluster is not in sync: %w", err)
	}
	return nil
}

// metadata asks the first broker.
func (c *cluster) metadata(ctx context.Context) (m *kmsg.MetadataResponse, err error) {
	err = c.eventually(ctx, func(ctx context.Context) error {
		m, err = rig.Metadata(ctx, c.brokers()[0].addr)
		return err
	})
	return m, err
}

// observe returns the layout and the active controller of a cluster that is in sync.
func (c *cluster) observe(ctx context.Context) (l layout, controller int32, err error) {
	m, err := c.metadata(ctx)
	if err != nil {
		return l, 0, err
	}
	l.topology = c.topology
	for _, t := range m.Topics {
		if *t.Topic == twoReplicaTopic {
			continue // no promise of progress covers it
		}
		for _, p := range t.Partitions {
			l.replicas = append(l.replicas, p.Replicas)
		}
	}
	err = c.eventually(ctx, func(ctx context.Context) error {
		controller, l.voters, err = rig.Quorum(ctx, c.brokers()[0].addr)
		return err
	})
	return l, controller, err
}

// close ends the nodes. No fault may be active. With keep, the log dirs stay in the job's directory.
func (c *cluster) close(keep bool) {
	for _, n := range c.nodes {
		_ = n.signal(syscall.SIGSTOP) // no node may react to the death of another
	}
	for _, n := range c.nodes {
		_ = n.discard() // the outcome of the run is already known
		for _, d := range n.disks {
			if keep {
				d.keep()
			}
		}
	}
}
