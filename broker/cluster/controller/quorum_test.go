package controller_test

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/net/runtest"
	"millrace/net/server"
	"millrace/replication/election"
	"millrace/replication/quorum"
	"millrace/segment"
	"millrace/segment/segmenttest"
)

// inboxes is a quorum.Transport between the nodes of one process.
type inboxes map[quorum.NodeID]chan []byte

func (in inboxes) Send(to quorum.NodeID, frame []byte) {
	select {
	case in[to] <- frame:
	default:
	}
}

// openQuorum starts the voters 1 to 3 and the learner 4, each with a Controller. No broker is registered.
func openQuorum(t *testing.T) map[int32]*cluster {
	network, nodes := inboxes{}, map[int32]*cluster{}
	for id := quorum.NodeID(1); id <= 4; id++ {
		network[id] = make(chan []byte, 1000)
	}
	for id := int32(1); id <= 4; id++ {
		nodes[id] = openMember(t, id, network)
	}
	return nodes
}

func openMember(t *testing.T, id int32, network inboxes) *cluster {
	props := map[string]string{
		"node.id": fmt.Sprint(id), "process.roles": "broker", "broker.session.timeout.ms": "3600000",
		"controller.quorum.voters": "1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3", "controller.listener.names": "CONTROLLER",
	}
	if id <= 3 {
		props["process.roles"] = "broker,controller"
		props["listeners"] = fmt.Sprintf("PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:%d", id)
	}
	c := &cluster{&bench{t: t}, &logBuffer{}}
	disk, quiet := &segmenttest.Volatile{}, slog.New(slog.DiscardHandler)
	dir, err := segment.OpenDir(segment.DirOptions{
		Path: t.TempDir(), NodeID: id, ClusterID: metatest.ClusterID, Engine: "pwritev2", IO: "buffered", SlabBytes: 16 << 20,
		RetentionCheckInterval: -1, Disk: disk, Logger: quiet,
	})
	c.must(err)
	t.Cleanup(func() { c.must(dir.Close()) })
	c.store, err = meta.Open(meta.Options{
		Dir: dir, Disk: disk, Config: metatest.Config(t, props), ClusterID: metatest.ClusterID, Transport: network, Logger: quiet,
	})
	c.must(err)
	t.Cleanup(c.store.Close)
	go func(q *quorum.Node) {
		for {
			select {
			case frame := <-network[quorum.NodeID(id)]:
				_ = q.Receive(frame) // fails only once the node is closed
			case <-q.Done():
				return
			}
		}
	}(c.store.Quorum())
	c.Controller = controller.New(c.store, controller.Options{Logger: slog.New(slog.NewTextHandler(c.output, nil))})
	t.Cleanup(c.Close)
	return c
}

// awaitController returns the active controller, once the quorum has all its members.
func awaitController(nodes map[int32]*cluster) (active *cluster) {
	nodes[4].await("a controller", func(im *meta.Image) bool {
		for _, c := range nodes {
			if s := c.store.Quorum().Status(); c.Stats().Active && len(s.Voters) == 3 && len(s.Learners) == 1 {
				active = c
			}
		}
		return active != nil && im.Features[meta.MetadataVersion] == meta.MetadataLevel
	}, nil)
	return active
}

func TestThreeVotersNeverDefaultToOneReplica(t *testing.T) {
	runtest.SkipIfShort(t)
	c := awaitController(openQuorum(t))
	c.expectDefaults("2", "flush")
	c.start(1)
	if _, err := c.EnsureInternal(meta.ConsumerOffsets, 1, nil); err == nil {
		t.Error("the offsets topic was created with one broker")
	}
	r := c.create(topic("t", 1, -1))[0]
	c.check("create", r.ErrorCode, r.ErrorMessage, 38,
		"The default replication factor is 3, but only 1 broker(s) are registered. Start more brokers, or lower default.replication.factor.")
	c.mustCreate(topic("t", 1, 1))
}

func TestNextControllerContinuesAnElection(t *testing.T) {
	runtest.SkipIfShort(t)
	nodes := openQuorum(t)
	first := awaitController(nodes)
	first.start(1, 2, 3)
	first.createOn("t", []int32{1, 2}, "min.insync.replicas", "2")
	first.kill(1, 2)
	first.register(first.registration(1), "")
	first.register(first.registration(2), "")
	first.heartbeat(1)
	first.heartbeat(2)
	first.expect("t", "leader=-1 isr=[] elr=[1 2]")
	first.store.Quorum().Resign()
	first.await("the resignation", func(*meta.Image) bool { return !first.Stats().Active }, nil)
	if _, err := first.Handle(server.Client{}, kmsg.NewPtrCreateTopicsRequest()); !errors.Is(err, meta.ErrNotController) {
		t.Errorf("the former controller answered %v", err)
	}
	next := awaitController(nodes)
	next.must(next.ReportLogs(nil)) // returns when the term has started
	next.report(next.heartbeat(1), 5)
	next.report(next.heartbeat(2), 6)
	next.expect("t", "leader=2 isr=[2] elr=[1]")
}

func TestADeposedControllerLogsTheChangeThatMayStillTakeEffect(t *testing.T) {
	runtest.SkipIfShort(t)
	for { // until the proposal comes before the controller misses the other voters
		nodes := openQuorum(t)
		c := awaitController(nodes)
		c.start(1, 2, 3)
		c.createOn("t", []int32{1, 2, 3})
		for _, other := range nodes {
			if other != c {
				other.Close()
				other.store.Close()
			}
		}
		err := c.AlterPartitions([]election.Proposal{c.proposal("t", 0, 1, 2)})
		if errors.Is(err, meta.ErrUncertain) {
			c.expectLogged(`level=INFO msg="controller was deposed during a metadata change`, "partitions=1")
			return
		} else if !errors.Is(err, meta.ErrNotController) {
			t.Fatalf("without a majority, AlterPartitions returned %v", err)
		}
	}
}

func TestUnregisteringAStoppedLearnerRemovesItFromTheQuorum(t *testing.T) {
	runtest.SkipIfShort(t)
	nodes := openQuorum(t)
	c := awaitController(nodes)
	c.start(4)
	nodes[4].Close()
	nodes[4].store.Close()
	c.kill(4)
	r := c.handle(&kmsg.UnregisterBrokerRequest{BrokerID: 4}).(*kmsg.UnregisterBrokerResponse)
	c.check("unregister", r.ErrorCode, r.ErrorMessage, 0, "")
	if learners := c.store.Quorum().Status().Learners; len(learners) > 0 {
		t.Errorf("learners are %+v", learners)
	}
}
