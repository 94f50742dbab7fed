package clustertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/broker/meta"
	"millrace/broker/queue/header"
	"millrace/tools/client/queues"
)

// purge purges t and returns its new log start offset.
func (c *Cluster) purge() int64 {
	c.t.Helper()
	done, err := queues.Purge(c.t.Context(), c.Client(), "t")
	must(c.t, err)
	return done.Partitions[0].StartOffset
}

func (n *Node) removeDelayIndex() {
	files, _ := filepath.Glob(filepath.Join(n.Dirs[0], "t-0", "delay.*"))
	for _, file := range files {
		must(n.cluster.t, os.Remove(file))
	}
}

func TestAPurgeLastsAcrossAFailoverAPowerLossAndARebuild(t *testing.T) {
	c := startDelay(t, false)
	soon := time.Now().Add(300 * time.Millisecond)
	records := []*kgo.Record{delayRecord("ready"), delayRecord("tick", header.Cron, "@every 1s")}
	for i := range 5000 { // their releases go on during the purge
		records = append(records, delayedUntil(soon.Add(time.Duration(i)*100*time.Microsecond), "due"), delayedBy(time.Hour, "late"))
	}
	c.send(records...)
	c.Await("the releases begin", func() bool { return c.Node(1).Metric("delay_released_total") > 0 })
	c.purge()
	c.send(delayRecord("kept"), delayedBy(time.Hour, "kept waiting"))
	check := func() {
		t.Helper()
		c.wantDelivered(soon.Add(time.Second), "kept")
		c.wantWaiting("kept waiting")
	}
	check()
	c.Crash(c.Node(1))
	check()
	c.Crash(c.Node(2), c.Node(3))
	for _, n := range c.Nodes {
		n.removeDelayIndex()
	}
	c.Start(c.Nodes...)
	check()
}

func TestAPurgeEmptiesAFullQueueOnAFullDisk(t *testing.T) {
	c := startDelay(t, true, "retention.consumed.groups", "g", "queue.max.bytes", "10000")
	c.CreateTopic("other", [][]int32{{1}})
	n, large := c.Node(1), strings.Repeat("x", 900<<10)
	n.produce("other", "first")
	c.sendAsOneBatch(delayedBy(time.Hour, large), delayRecord("ready"))
	wantCode(t, "produce", n.tryProduce("t", -1, Timeout, "refused"), kerr.NotEnoughReplicas)
	n.Disks[0].Full.Store(true)
	c.Await("the disk is full", func() bool { return n.tryProduce("other", -1, Timeout, large) == kerr.KafkaStorageError.Code })
	if start := c.purge(); start != 2 || n.listOffset("t", earliest).Offset != start {
		t.Errorf("the purge has returned the offset %d", start)
	}
	c.wantWaiting()
	n.Disks[0].Full.Store(false)
	c.send(delayRecord("kept"))
	c.wantDelivered(time.Now(), "kept")
}

func TestAPurgeDropsWhatAnOpenTransactionHasSentSoFar(t *testing.T) {
	c := startDelay(t, true)
	var producers []*kgo.Client
	send := func(when string) {
		for i, p := range producers {
			must(t, p.ProduceSync(t.Context(), delayRecord(fmt.Sprint(when, i)), delayedBy(time.Hour, fmt.Sprint(when, i))).FirstErr())
		}
	}
	for _, id := range []string{"committed", "aborted"} {
		p := c.Client(kgo.TransactionalID(id))
		must(t, p.BeginTransaction())
		producers = append(producers, p)
	}
	send("before")
	c.purge()
	send("after")
	must(t, producers[1].EndTransaction(t.Context(), kgo.TryAbort))
	c.commitTransaction(producers[0])
	reader := c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	c.send(delayRecord("last"))
	var got []string
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	for !slices.Contains(got, "last") {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		must(t, ctx.Err())
	}
	if !slices.Equal(got, []string{"after0", "last"}) {
		t.Errorf("read %q", got)
	}
	c.Node(1).awaitMetric("delay_waiting_messages", 1)
	c.wantWaiting("after0")
}

func TestAPurgeNeedsDeleteAndLeavesNoMarkInAPlainTopic(t *testing.T) {
	t.Parallel()
	c := startWithUsers(t, Options{Single: true})
	n := c.Node(1)
	c.CreateTopic("t", [][]int32{{1}})
	c.CreateTopic("table", [][]int32{{1}}, "cleanup.policy", "compact")
	n.produce("t", "a", "b")
	alice := c.Client(kgo.SeedBrokers(n.usersAddr()), kgo.SASL(plain.Auth{User: "alice", Pass: "alice"}.AsMechanism()))
	n.allow("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
	if _, err := queues.Purge(t.Context(), alice, "t"); !errors.Is(err, kerr.TopicAuthorizationFailed) || n.listOffset("t", earliest).Offset != 0 {
		t.Fatalf("without Delete: %v", err)
	}
	n.allow("alice", kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, "t")
	_, err := queues.Purge(t.Context(), alice, "t")
	must(t, err)
	if start, end := n.listOffset("t", earliest).Offset, n.listOffset("t", latest).Offset; start != 2 || end != 2 {
		t.Errorf("the log has the offsets from %d to %d", start, end)
	}
	if _, err := queues.Purge(t.Context(), c.Client(), "table"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a compacted topic: %v", err)
	}
}

func TestWhatOlderNodesWouldMisreadWaitsForTheFeatureLevel(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{FeatureLevel: meta.OldestLevel})
	c.CreateTopic("t", onAll, "queue.features", "delay")
	client := c.Client()
	_, purgeErr := queues.Purge(t.Context(), client, "t")
	_, discardErr := queues.Redrive(t.Context(), func(opts ...kgo.Opt) (*kgo.Client, error) { return c.Client(opts...), nil },
		queues.RedriveRequest{Topic: "t", Letters: []queues.Place{{}}, Discard: true, Timeout: Timeout})
	cronErr := client.ProduceSync(t.Context(), delayRecord("", header.Cron, "0 9 * * 7")).FirstErr()
	if !strings.Contains(fmt.Sprint(purgeErr), "needs feature level 9") || !errors.Is(discardErr, queues.ErrLevel) || !errors.Is(cronErr, kerr.InvalidRecord) {
		t.Errorf("purge: %v; discard: %v; schedule: %v", purgeErr, discardErr, cronErr)
	}
}

// startAdoptedQueue starts a cluster with the queue t, whose replicas are on the brokers 1 and 2.
func startAdoptedQueue(t *testing.T, s queues.Settings) (*Cluster, *kgo.Client) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: workerProps()})
	c.CreateTopic("t", [][]int32{{1, 2}}, "min.insync.replicas", "1")
	c.CreateTopic("dlq.t", [][]int32{{3}}, "errors.deadletterqueue.group.enable", "true")
	client, hour := c.Client(), time.Hour.Milliseconds()
	s.Attempts, s.BackoffMs, s.MaxBackoffMs, s.TTLMs = 5, hour, hour, hour
	_, err := queues.Create(t.Context(), client, "t", s, queues.CreateOptions{Adopt: true})
	must(t, err)
	return c, client
}

func (c *Cluster) awaitJobs(client *kgo.Client, want string) {
	c.t.Helper()
	c.Await("the counts are "+want, func() bool {
		n, err := queues.Counts(c.t.Context(), client, "t", "t")
		return err == nil && want == fmt.Sprint(n.Ready, n.Locked, n.Retrying, n.DeadLettering, n.Delayed)
	})
}

func TestPurgedJobsAreNeitherDeliveredNorDeadLettersNorLost(t *testing.T) {
	for name, settings := range map[string]queues.Settings{"plain": {}, "priorities": {Priorities: true}, "ordered": {Ordered: true}} {
		t.Run(name, func(t *testing.T) {
			c, client := startAdoptedQueue(t, settings)
			keyed := func(value string) *kgo.Record { return &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte(value)} }
			send := func(records ...*kgo.Record) { must(t, client.ProduceSync(t.Context(), records...).FirstErr()) }
			send(keyed("locked"), delayRecord("retrying"), delayRecord("rejected"), keyed("ready"), delayedBy(time.Hour, "late"))
			queue := c.workQueue(client)
			locked := c.receiveJob(queue, "locked#1")
			c.wantOutcome(queues.Release(t.Context(), queue, c.receiveJob(queue, "retrying#1").Receipt), nil)
			c.setConfig("dlq.t", "max.message.bytes", "1")
			c.Await("the leader knows the limit", func() bool { return c.Node(1).topicConfig("dlq.t", "max.message.bytes") == "1" })
			c.wantOutcome(queues.Reject(t.Context(), queue, c.receiveJob(queue, "rejected#1").Receipt), nil)
			c.awaitJobs(client, "1 1 1 1 1")

			c.purge()
			c.awaitJobs(client, "0 0 0 0 0")
			c.setConfig("dlq.t", "max.message.bytes", "100000")
			c.wantOutcome(queues.Reject(t.Context(), queue, locked.Receipt), queues.ErrLockEnded)
			send(keyed("kept"))
			c.wantOutcome(queues.Accept(t.Context(), queue, c.receiveJob(queue, "kept#1").Receipt), nil)
			// The delayed job counts too, unless the group has already passed over its record.
			if n := c.Node(1).Metric("share_discarded_records_total"); n != 4 && n != 5 {
				t.Errorf("%v records count as purged", n)
			}
			c.Node(1).awaitMetric("share_waiting_dead_letters", 0)
			if lost, letters := c.Node(1).Metric("share_given_up_records_total"), c.Node(3).listOffset("dlq.t", latest).Offset; lost != 0 || letters != 0 {
				t.Errorf("%v records count as lost, and %d are dead letters", lost, letters)
			}
		})
	}
}

func TestTheNextLeaderTellsAPurgeFromALoss(t *testing.T) {
	c, client := startAdoptedQueue(t, queues.Settings{})
	must(t, client.ProduceSync(t.Context(), delayRecord("accepted"), delayRecord("purged")).FirstErr())
	queue := c.workQueue(client)
	c.wantOutcome(queues.Accept(t.Context(), queue, c.receiveJob(queue, "accepted#1").Receipt), nil)
	c.Stop(c.Node(1)) // node 2 has not loaded the group's state when it purges
	c.Start(c.Node(1))
	c.AwaitISR("t", 0, 1, 2)
	c.purge()
	c.Crash(c.Node(2))
	must(t, client.ProduceSync(t.Context(), delayRecord("kept")).FirstErr())
	c.wantOutcome(queues.Accept(t.Context(), queue, c.receiveJob(queue, "kept#1").Receipt), nil)
	if lost := c.Node(1).Metric("share_given_up_records_total"); lost != 0 {
		t.Errorf("%v records count as lost", lost)
	}
}
