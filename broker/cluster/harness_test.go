package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/cluster/controller"
	"millrace/broker/cluster/transport"
	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/segmenttest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testCluster runs nodes over loopback, with real Stores and controllers but without replicas.
type testCluster struct {
	t      *testing.T
	ctx    context.Context
	voters int32
	props  map[string]string
	nodes  map[int32]*testNode
	// addresses and unused hold the voters' controller listeners, which are bound before any node starts.
	addresses map[int32]string
	unused    map[int32]net.Listener
	// intercept, if set, is called before the controller on a node handles a forwarded request.
	intercept atomic.Pointer[func(node int32)]
}

// newTestCluster prepares a cluster of the voters 1 to n. With 0 it prepares a single node without a listener.
func newTestCluster(t *testing.T, voters int32, props map[string]string) *testCluster {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	c := &testCluster{
		t: t, ctx: ctx, voters: voters, nodes: map[int32]*testNode{}, addresses: map[int32]string{}, unused: map[int32]net.Listener{},
		// With these intervals a test fails if it depends on a periodic heartbeat or on the end of a session.
		props: map[string]string{"broker.heartbeat.interval.ms": "100000", "broker.session.timeout.ms": "200000"},
	}
	var entries []string
	for id := int32(1); id <= voters; id++ {
		c.unused[id] = listen(t)
		c.addresses[id] = c.unused[id].Addr().String()
		entries = append(entries, fmt.Sprintf("%d@%s", id, c.addresses[id]))
	}
	if voters > 0 {
		c.props["controller.quorum.voters"], c.props["controller.listener.names"] = strings.Join(entries, ","), "CONTROLLER"
	}
	maps.Copy(c.props, props)
	return c
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

type testNode struct {
	*Client
	t         *testing.T
	id        int32
	path      string
	cfg       *config.Broker
	clusterID string
	transport *transport.Transport
	dir       *segment.Dir
	store     *meta.Store
	spy       *spyController
	lifecycle *Lifecycle
	epoch     isr.BrokerEpoch

	port      net.Listener // the inter-broker listener
	portCtx   context.Context
	closePort context.CancelFunc
	failed    atomic.Pointer[[]meta.ID]
	stopOnce  sync.Once
}

// spyController records what reaches a controller.
type spyController struct {
	*controller.Controller
	registration atomic.Pointer[election.Registration]
}

func (s *spyController) RegisterBroker(r election.Registration, info meta.BrokerInfo) (isr.BrokerEpoch, error) {
	s.registration.Store(&r)
	return s.Controller.RegisterBroker(r, info)
}

// prepare binds a node's ports. clusterID is the one in path.
func (c *testCluster) prepare(id int32, path, clusterID string) *testNode {
	n := &testNode{t: c.t, id: id, path: path, clusterID: clusterID, port: listen(c.t)}
	n.portCtx, n.closePort = context.WithCancel(c.ctx)
	props := map[string]string{"node.id": fmt.Sprint(id), "log.dirs": path, "listeners": "PLAINTEXT://" + n.port.Addr().String()}
	if id <= c.voters {
		props["process.roles"] = "broker,controller"
		props["listeners"] += ",CONTROLLER://" + c.addresses[id]
	} else if c.voters > 0 {
		props["process.roles"] = "broker"
	}
	maps.Copy(props, c.props)
	var err error
	n.cfg, _, err = config.NewTable().Load(props)
	check(c.t, err)
	// Load shortens the interval of a node that is only a broker, which would hide a dependence on periodic heartbeats.
	n.cfg.Cluster.HeartbeatInterval, err = time.ParseDuration(props["broker.heartbeat.interval.ms"] + "ms")
	check(c.t, err)
	n.transport, err = transport.Listen(transport.Options{
		NodeID: id, ClusterID: clusterID, Cluster: n.cfg.Cluster, Listener: c.unused[id], Logger: n.logger(),
	})
	check(c.t, err)
	delete(c.unused, id)
	c.t.Cleanup(n.stop)
	c.nodes[id] = n
	return n
}

func (n *testNode) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(n.t.Output(), nil)).With("self", n.id)
}

// open starts a prepared node as far as NewClient.
func (c *testCluster) open(n *testNode) *testNode {
	var err error
	if n.clusterID == "" {
		n.clusterID, _, err = n.transport.FindClusterID(c.ctx)
		check(c.t, err)
	}
	disk := &segmenttest.Volatile{} // syncs would take most of a test's time
	n.dir, err = segment.OpenDir(segment.DirOptions{
		Path: n.path, NodeID: n.id, ClusterID: n.clusterID, Engine: "pwritev2", IO: "buffered", SlabBytes: 16 << 20,
		RetentionCheckInterval: -1, Disk: disk, Logger: slog.New(slog.DiscardHandler),
	})
	check(c.t, err)
	n.store, err = meta.Open(meta.Options{Dir: n.dir, Disk: disk, Config: n.cfg, ClusterID: n.clusterID, Transport: n.transport, Logger: n.logger()})
	check(c.t, err)
	o := Options{NodeID: n.id, ClusterID: n.clusterID, Store: n.store, Transport: n.transport, Logger: n.logger()}
	if n.cfg.Cluster.IsController {
		n.spy = &spyController{Controller: controller.New(n.store, controller.Options{Logger: n.logger()})}
		o.Controller = n.spy
		o.Handle = func(client server.Client, req kmsg.Request) (kmsg.Response, error) {
			if f := c.intercept.Load(); f != nil {
				(*f)(n.id)
			}
			return n.spy.Handle(client, req)
		}
	}
	n.Client = NewClient(o)
	n.failed.Store(new([]meta.ID))
	n.lifecycle = NewLifecycle(n.Client, LifecycleOptions{
		Dirs: []LogDir{n.dir}, FailedDirs: func() []meta.ID { return *n.failed.Load() },
		UnwritableDirs: func() []meta.ID { return nil }, ReportLogs: n.reportLogs,
	})
	go n.acceptWatches()
	return n
}

// reportLogs pretends that the broker with the highest ID has the longest logs.
func (n *testNode) reportLogs(queries []election.LogQuery) (reports []election.LogReport) {
	for _, q := range queries {
		reports = append(reports, election.LogReport{LogQuery: q, BrokerEpoch: n.epoch, Summary: isr.Summary{EndOffset: int64(n.id)}})
	}
	return reports
}

func (n *testNode) acceptWatches() {
	for {
		nc, err := n.port.Accept()
		if err != nil {
			return
		}
		if conn, err := (peer.Acceptor{}).Accept(nc, peer.Identity{ClusterID: n.clusterID, NodeID: n.id}); err == nil {
			go hold(n.portCtx, conn)
		}
	}
}

func (c *testCluster) register(n *testNode) {
	c.t.Helper()
	check(c.t, n.CatchUp(c.ctx))
	var err error
	n.epoch, err = n.lifecycle.Register(c.ctx, meta.NewID(), meta.LocalBrokerInfo(n.cfg), nil)
	check(c.t, err)
}

// join makes an open node an active broker.
func (c *testCluster) join(n *testNode) *testNode {
	c.t.Helper()
	c.register(n)
	n.lifecycle.Start()
	check(c.t, n.lifecycle.AwaitActive(c.ctx))
	return n
}

// start starts new nodes, the founder first.
func (c *testCluster) start(ids ...int32) {
	c.t.Helper()
	for _, id := range ids {
		c.prepare(id, c.t.TempDir(), "")
	}
	for _, id := range ids {
		c.open(c.nodes[id])
	}
	for _, id := range ids {
		c.join(c.nodes[id])
	}
	c.eventually("all voters can vote", func() bool {
		for _, id := range ids {
			if len(c.nodes[id].store.Quorum().Status().Voters) != int(max(c.voters, 1)) {
				return false
			}
		}
		return true
	})
}

func (c *testCluster) restart(n *testNode) *testNode {
	c.t.Helper()
	n.stop()
	return c.join(c.open(c.prepare(n.id, n.path, n.clusterID)))
}

// stop ends a node without telling the others. Its ports close first, as those of a killed process do.
func (n *testNode) stop() {
	n.stopOnce.Do(func() {
		n.transport.Close()
		n.port.Close()
		n.closePort()
		if n.Client == nil {
			return
		}
		n.lifecycle.Close()
		n.Close()
		n.store.Close()
		if n.spy != nil {
			n.spy.Close()
		}
		if err := n.dir.Close(); err != nil {
			n.t.Error(err)
		}
	})
}

// roles returns the active controller and another voter.
func (c *testCluster) roles() (leader, follower *testNode) {
	c.eventually("a controller is active", func() bool {
		for id := range c.voters {
			if l, _ := c.nodes[id+1].store.Leadership(); l.Active {
				leader, follower = c.nodes[id+1], c.nodes[(id+1)%c.voters+1]
			}
		}
		return leader != nil
	})
	return leader, follower
}

// eventually waits for a condition that no event announces.
func (c *testCluster) eventually(what string, holds func() bool) {
	c.t.Helper()
	for ; !holds(); time.Sleep(2 * time.Millisecond) {
		if c.ctx.Err() != nil {
			c.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// awaitImage waits until a node has an image in which a condition holds.
func (c *testCluster) awaitImage(n *testNode, what string, holds func(*meta.Image) bool) {
	c.t.Helper()
	for im := n.store.Image(); !holds(im); im = n.store.Image() {
		if err := n.store.AwaitApplied(c.ctx, im.Version+1); err != nil {
			c.t.Fatalf("waiting until %s: %v", what, err)
		}
	}
}

func hasStatus(id int32, status election.Status) func(*meta.Image) bool {
	return func(im *meta.Image) bool {
		n, _ := im.Broker(id)
		return n.Status == status
	}
}

func createRequest(topic string, replicas ...int32) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}}
}

// create creates a topic with one partition through a node.
func (c *testCluster) create(n *testNode, topic string, replicas ...int32) election.PartitionID {
	c.t.Helper()
	resp, err := n.Forward(c.ctx, server.Client{ID: "test"}, createRequest(topic, replicas...))
	check(c.t, err)
	r := resp.(*kmsg.CreateTopicsResponse).Topics[0]
	if r.ErrorCode != 0 {
		c.t.Fatalf("create %s: error code %d: %s", topic, r.ErrorCode, *r.ErrorMessage)
	}
	return election.PartitionID{Topic: r.TopicID}
}
