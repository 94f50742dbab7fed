package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/transport"
	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/net/runtest"
	"millrace/net/server"
	"millrace/replication/election"
	"millrace/replication/isr"
)

func TestChangesAreVisibleOnTheBrokerThatMadeThem(t *testing.T) {
	runtest.SkipIfShort(t)
	c := newTestCluster(t, 3, nil)
	c.start(1, 2, 3, 4)
	leader, follower := c.roles()
	var nextProducerID int64
	for name, n := range map[string]*testNode{"leader": leader, "follower": follower, "learner": c.nodes[4]} {
		var published atomic.Pointer[meta.Image]
		n.store.Subscribe(nil, func(_, next *meta.Image) { published.Store(next) })

		partition := c.create(n, name, n.id)
		if published.Load().Topic(name) == nil {
			t.Errorf("%s: the created topic is not published", name)
		}
		<-n.AutoCreate([]string{name + "-auto"})
		if published.Load().Topic(name+"-auto") == nil {
			t.Errorf("%s: the auto-created topic is not published", name)
		}
		if count, err := n.EnsureInternal(meta.ConsumerOffsets, 3, nil); count != 3 || err != nil {
			t.Errorf("%s: EnsureInternal: %d, %v", name, count, err)
		}
		if first, err := n.AllocateProducerIDs(10, -1); first != nextProducerID || err != nil {
			t.Errorf("%s: got producer ID %d, want %d: %v", name, first, nextProducerID, err)
		}
		nextProducerID += 10

		dir, _ := meta.ParseID(n.dir.ID())
		check(t, n.AssignDirectories(c.ctx, []election.Assignment{{Partition: partition, Dir: dir}}))
		if got := n.store.Image().Topic(name).Partitions[0].Directory(n.id); got != dir {
			t.Errorf("%s: the replica is in dir %s, want %s", name, got, dir)
		}
		err := n.AssignDirectories(c.ctx, []election.Assignment{{Partition: partition, Dir: meta.NewID()}})
		if !errors.Is(err, election.ErrLogDirNotFound) {
			t.Errorf("%s: got %v, want ErrLogDirNotFound", name, err)
		}
	}
}

func TestProposalReachesTheController(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.start(1, 2)
	n := c.nodes[2]
	partition := c.create(n, "orders", 2, 1)
	p, self := n.store.Image().Topic("orders").PartitionState(0), isr.Member{ID: 2, Epoch: n.epoch}
	n.Propose(election.Proposal{Partition: partition, AlterPartition: isr.AlterPartition{
		Leader: self, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: []isr.Member{self},
	}})
	c.awaitImage(n, "the ISR shrinks", func(im *meta.Image) bool { return slices.Equal(im.Topic("orders").Partitions[0].ISR, []int32{2}) })
}

func TestForwardingThroughAFailover(t *testing.T) {
	runtest.SkipIfShort(t)
	c := newTestCluster(t, 3, nil)
	c.start(1, 2, 3)
	leader, follower := c.roles()
	entered, release := make(chan struct{}, 2), make(chan struct{})
	defer close(release)
	c.intercept.Store(new(func(node int32) {
		if node == leader.id {
			entered <- struct{}{}
			<-release
		}
	}))
	forward := func(req kmsg.Request) <-chan error {
		result := make(chan error, 1)
		go func() { _, err := follower.Forward(c.ctx, server.Client{}, req); result <- err }()
		<-entered
		return result
	}
	change, read := forward(createRequest("pending", follower.id)), forward(&kmsg.ListPartitionReassignmentsRequest{})

	leader.store.Quorum().Resign() // the connection stays open, so only the change of leadership can end the calls
	if err := <-change; !errors.Is(err, transport.ErrNoReply) {
		t.Errorf("a change with an unknown outcome: got %v, want ErrNoReply", err)
	}
	if err := <-read; err != nil {
		t.Errorf("a read was not repeated: %v", err)
	}
	c.create(follower, "later", follower.id)
	if follower.store.Image().Topic("pending") != nil {
		t.Error("the change was sent to the new controller")
	}
}

func TestOneUserCannotUseUpTheCallsToTheController(t *testing.T) {
	runtest.SkipIfShort(t)
	c := newTestCluster(t, 3, nil)
	c.start(1, 2, 3)
	_, follower := c.roles()
	const requests = transport.MaxCalls + 1
	entered, release := make(chan struct{}, requests+1), make(chan struct{})
	c.intercept.Store(new(func(int32) {
		entered <- struct{}{}
		<-release
	}))
	results := make(chan error, requests+1)
	forward := func(client server.Client) {
		_, err := follower.Forward(c.ctx, client, createRequest("t", follower.id))
		results <- err
	}
	ctx, leave := context.WithCancel(c.ctx)
	for range requests {
		go forward(server.Client{Host: "10.0.0.1"}.WithContext(ctx))
	}
	const share = 4
	for range share {
		<-entered
	}
	go forward(server.Client{Host: "10.0.0.2"})
	<-entered
	leave()
	for range requests - share {
		if err := <-results; err == nil {
			t.Fatal("a request was answered although the controller is busy")
		}
	}
	if n := len(entered); n > 0 {
		t.Errorf("%d more requests than one user's share have reached the controller", n)
	}
	close(release)
	for range share + 1 {
		<-results
	}
}

func TestCatchUpDoesNotTrustAControllerWithoutAMajority(t *testing.T) {
	runtest.SkipIfShort(t)
	c := newTestCluster(t, 3, nil)
	c.start(1, 2, 3)
	leader, _ := c.roles()
	leader.transport.Close() // the leader stays active until its election timeout has passed
	ctx, cancel := context.WithTimeout(c.ctx, 200*time.Millisecond)
	defer cancel()
	if err := leader.CatchUp(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestWipedFounderCatchesUp(t *testing.T) {
	runtest.SkipIfShort(t)
	c := newTestCluster(t, 3, nil)
	c.start(1, 2, 3)
	c.create(c.nodes[2], "orders", 1, 2, 3)
	c.nodes[1].stop()
	wiped := c.open(c.prepare(1, t.TempDir(), ""))
	check(t, wiped.CatchUp(c.ctx))
	if wiped.clusterID != c.nodes[2].clusterID || wiped.store.Image().Topic("orders") == nil {
		t.Fatalf("the wiped node is in cluster %s, with %d partitions", wiped.clusterID, wiped.store.Image().PartitionCount)
	}
	c.awaitImage(wiped, "the previous process is fenced", hasStatus(1, election.Fenced))
	c.join(wiped)
}

func TestStartOfAMisconfiguredNodeFails(t *testing.T) {
	runtest.SkipIfShort(t)
	c := newTestCluster(t, 3, nil)
	c.start(1, 2, 3)
	if err := c.open(c.prepare(4, t.TempDir(), meta.NewID().String())).CatchUp(c.ctx); !errors.Is(err, peer.ErrOtherCluster) {
		t.Errorf("node of another cluster: got %v", err)
	}
	c.props["controller.quorum.voters"] += ",9@127.0.0.1:1"
	if err := c.open(c.prepare(5, t.TempDir(), "")).CatchUp(c.ctx); err == nil || !strings.Contains(err.Error(), "use the same list") {
		t.Errorf("node with other voters: got %v", err)
	}
	c.create(c.nodes[1], "unharmed", 1, 2, 3)
}

func TestCallsFailOnceTheQuorumHasStopped(t *testing.T) {
	c := newTestCluster(t, 0, nil)
	c.start(1)
	n := c.nodes[1]
	n.store.Quorum().Close()
	req := createRequest("orders", 1)
	_, forwardErr := n.Forward(c.ctx, server.Client{}, req)
	_, allocateErr := n.AllocateProducerIDs(1, -1)
	_, internalErr := n.EnsureInternal(meta.ConsumerOffsets, 1, nil)
	<-n.AutoCreate([]string{"orders"})
	for i, err := range []error{forwardErr, allocateErr, internalErr, n.CatchUp(c.ctx), n.lifecycle.ControlledShutdown(c.ctx)} {
		if !errors.Is(err, ErrQuorumStopped) {
			t.Errorf("call %d: got %v", i, err)
		}
	}
	if code := ErrorResponse(req, forwardErr).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode; code != kerr.KafkaStorageError.Code {
		t.Errorf("got error code %d", code)
	}
}
