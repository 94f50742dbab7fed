package clustertest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/tools/client/queues"
)

func workerProps() map[string]string {
	return map[string]string{"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1"}
}

// workQueue returns the queue "t" as a client sees it.
func (c *Cluster) workQueue(client *kgo.Client) *queues.Leaders {
	queue, err := queues.LeadersOf(c.t.Context(), client, "t")
	must(c.t, err)
	return queue
}

// receiveJob waits for one job, which must be as described by VALUE#ATTEMPT.
func (c *Cluster) receiveJob(queue *queues.Leaders, want string) queues.Job {
	c.t.Helper()
	jobs, err := queues.Receive(c.t.Context(), queue, queues.ReceiveOptions{Wait: Timeout})
	if err != nil || len(jobs) != 1 || fmt.Sprintf("%s#%d", jobs[0].Value, jobs[0].Attempt) != want {
		c.t.Fatalf("received %v, %v; want %s", jobs, err, want)
	}
	return jobs[0]
}

func (c *Cluster) wantOutcome(outcomes []queues.Outcome, want error) {
	c.t.Helper()
	if !errors.Is(outcomes[0].Err, want) {
		c.t.Fatalf("got %v, want %v", outcomes[0].Err, want)
	}
}

func TestAReceiptOutlivesTheNodeThatIssuedItButNotTheLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: workerProps()})
	c.CreateTopic("t", [][]int32{{1, 2}}, "min.insync.replicas", "1", "retention.consumed.groups", "t")
	c.Node(1).produce("t", "a", "b")
	through := func(id int32) *queues.Leaders { return c.workQueue(c.Node(id).httpCaller("User:ANONYMOUS")) }
	first := through(3)
	a, b := c.receiveJob(first, "a#1"), c.receiveJob(first, "b#1")
	c.Crash(c.Node(3))
	queue := through(2)
	c.wantOutcome(queues.Accept(t.Context(), queue, a.Receipt), nil)
	c.Start(c.Node(3))
	c.AwaitISR("__share_group_state", 0, 1, 2, 3)

	received := make(chan string)
	watcher := queues.NewWatcher(c.Node(2).httpCaller("User:ANONYMOUS"))
	go func() {
		jobs, err := queues.Receive(t.Context(), queue, queues.ReceiveOptions{Max: 10, Wait: Timeout, Watcher: watcher})
		if len(jobs) != 1 {
			received <- fmt.Sprint(jobs, err)
			return
		}
		received <- string(jobs[0].Value)
	}()
	c.Node(1).awaitMetric("share_waiting_fetches", 1)
	c.Crash(c.Node(1))
	if got := <-received; got != "b" {
		t.Fatalf("after the failover, the worker got %s", got)
	}
	c.wantOutcome(queues.Accept(t.Context(), queue, b.Receipt), queues.ErrLockEnded)
}

func TestAWorkerWaitsOnAllLeadersAndLocksOnlyWhatItGets(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: workerProps()})
	c.CreateTopic("t", [][]int32{{1}, {2}, {3}}, "min.insync.replicas", "1", "retention.consumed.groups", "t")
	queue, o := c.workQueue(c.Client()), queues.ReceiveOptions{Wait: Timeout, Watcher: queues.NewWatcher(c.Client())}
	received := make(chan []queues.Job)
	go func() {
		jobs, _ := queues.Receive(t.Context(), queue, o)
		received <- jobs
	}()
	for _, n := range c.Brokers {
		n.awaitMetric("share_waiting_fetches", 1)
	}
	producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t", Partition: 1}, &kgo.Record{Topic: "t", Partition: 2}).FirstErr())
	jobs := <-received
	if locked := c.Node(1).Metric("share_locked_records") + c.Node(2).Metric("share_locked_records") + c.Node(3).Metric("share_locked_records"); len(jobs) != 1 || locked != 1 {
		t.Fatalf("got %d jobs, and %v are locked", len(jobs), locked)
	}
	c.wantOutcome(queues.Undo(t.Context(), queue, jobs[0].Receipt), nil)
	for range 3 {
		c.receiveJob(queue, "#1")
	}
}

func TestAcceptReturnsOnlyWhenTheAcknowledgementIsStored(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: workerProps()})
	c.CreateTopic("t", [][]int32{{1}}, "min.insync.replicas", "1", "retention.consumed.groups", "t")
	c.Node(1).produce("t", "a")
	queue := c.workQueue(c.Client())
	job := c.receiveJob(queue, "a#1")
	for _, n := range c.Brokers {
		n.Disks[0].Faults.Hold()
	}
	outcomes := make(chan []queues.Outcome, 1)
	go func() { outcomes <- queues.Accept(t.Context(), queue, job.Receipt) }()
	c.Node(1).awaitMetric("share_accepted_records_total", 1)
	select {
	case o := <-outcomes:
		t.Fatalf("accept has returned %v before the write", o)
	case <-time.After(100 * time.Millisecond):
	}
	for _, n := range c.Brokers {
		n.Disks[0].Faults.Resume()
	}
	c.wantOutcome(<-outcomes, nil)
}

func TestOnlyTheUserWhoHasReceivedAJobCanUseItsReceipt(t *testing.T) {
	t.Parallel()
	c := startWithUsers(t, Options{Props: workerProps()})
	c.CreateTopic("t", [][]int32{{1}}, "min.insync.replicas", "1", "retention.consumed.groups", "t")
	c.Node(1).produce("t", "a")
	allow := func(user string, resource kmsg.ACLResourceType) {
		acl := writeACL(kmsg.ACLPermissionTypeAllow, user, "t")
		acl.ResourceType, acl.Operation = resource, kmsg.ACLOperationRead
		c.Node(1).createACLs(acl)
	}
	as := func(user string) *queues.Leaders { return c.workQueue(c.Node(1).httpCaller(user)) }
	allow("User:alice", kmsg.ACLResourceTypeTopic)
	allow("User:bob", kmsg.ACLResourceTypeTopic)
	allow("User:alice", kmsg.ACLResourceTypeGroup)
	c.Await("all nodes have the ACLs", func() bool {
		for _, n := range c.Brokers {
			resp := n.Do(&kmsg.DescribeACLsRequest{Version: 3, ResourceType: kmsg.ACLResourceTypeGroup, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
				Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny})
			if len(resp.(*kmsg.DescribeACLsResponse).Resources) == 0 {
				return false
			}
		}
		return true
	})
	alice, bob := as("User:alice"), as("User:bob")
	if _, err := queues.Receive(t.Context(), bob, queues.ReceiveOptions{}); !errors.Is(err, kerr.GroupAuthorizationFailed) {
		t.Fatalf("without Read on the group: %v", err)
	}
	job := c.receiveJob(alice, "a#1")
	c.wantOutcome(queues.Accept(t.Context(), bob, job.Receipt), kerr.GroupAuthorizationFailed)
	allow("User:bob", kmsg.ACLResourceTypeGroup)
	c.wantOutcome(queues.Accept(t.Context(), bob, job.Receipt), queues.ErrLockEnded)
	c.wantOutcome(queues.Accept(t.Context(), alice, job.Receipt), nil)
}

func TestWorkersWithoutASessionNeedTheQueueLevel(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{FeatureLevel: meta.QueueLevel - 1})
	c.CreateTopic("t", [][]int32{{1}}, "retention.consumed.groups", "t")
	if _, err := queues.Receive(t.Context(), c.workQueue(c.Client()), queues.ReceiveOptions{}); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("got %v", err)
	}
}

func TestWorkersWithoutASessionFollowASeekAtOnce(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: workerProps()})
	c.CreateTopic("t", [][]int32{{1}}, "min.insync.replicas", "1", "retention.consumed.groups", "t,other")
	c.Node(1).produce("t", "a", "b", "c")
	queue := c.workQueue(c.Client())
	for _, leader := range []int32{1, 2} { // at least one of them is not the coordinator
		c.reassign("t", 0, leader)
		c.awaitLeader("t", leader)
		c.setShareStart("t", 0)
		held := c.receiveJob(queue, "a#1")

		c.setShareStart("t", 0)
		again := c.receiveJob(queue, "a#1")
		c.wantOutcome(queues.Accept(t.Context(), queue, held.Receipt), queues.ErrLockEnded)
		c.wantOutcome(queues.Accept(t.Context(), queue, again.Receipt), nil)

		for _, job := range []string{"b#1", "c#1"} {
			c.wantOutcome(queues.Accept(t.Context(), queue, c.receiveJob(queue, job).Receipt), nil)
		}
		c.setShareStart("t", 2)
		c.wantOutcome(queues.Accept(t.Context(), queue, c.receiveJob(queue, "c#1").Receipt), nil)
	}
}
