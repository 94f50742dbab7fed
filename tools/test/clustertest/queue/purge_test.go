//go:build long

package queue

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

	"millrace/broker/feature/queue/header"
	"millrace/tools/client/queues"
	ct "millrace/tools/test/clustertest"
)

// purge purges t and returns its new log start offset.
func purge(c *ct.Cluster) int64 {
	c.T().Helper()
	done, err := queues.Purge(c.T().Context(), c.Client(), "t")
	ct.Must(c.T(), err)
	return done[0].StartOffset
}

func removeDelayIndex(n *ct.Node) {
	files, _ := filepath.Glob(filepath.Join(n.Dirs[0], "t-0", "delay.*"))
	for _, file := range files {
		ct.Must(n.Cluster().T(), os.Remove(file))
	}
}

func TestAPurgeLastsAcrossAFailoverAPowerLossAndARebuild(t *testing.T) {
	c := startDelay(t, false)
	soon := time.Now().Add(300 * time.Millisecond)
	records := []*kgo.Record{ct.DelayRecord("ready"), ct.DelayRecord("tick", header.Cron, "@every 1s")}
	for i := range 5000 { // their releases go on during the purge
		records = append(records, delayedUntil(soon.Add(time.Duration(i)*100*time.Microsecond), "due"), ct.DelayedBy(time.Hour, "late"))
	}
	c.Send(records...)
	c.Await("the releases begin", func() bool { return c.Node(1).Metric("delay_released_total") > 0 })
	purge(c.Cluster)
	c.Send(ct.DelayRecord("kept"), ct.DelayedBy(time.Hour, "kept waiting"))
	check := func() {
		t.Helper()
		wantDelivered(c, soon.Add(time.Second), "kept")
		c.WantWaiting("kept waiting")
	}
	check()
	c.Crash(c.Node(1))
	check()
	c.Crash(c.Node(2), c.Node(3))
	for _, n := range c.Nodes {
		removeDelayIndex(n)
	}
	c.Start(c.Nodes...)
	check()
}

func TestAPurgeEmptiesAFullQueueOnAFullDisk(t *testing.T) {
	c := startDelay(t, true, "retention.consumed.groups", "g", "queue.max.bytes", "10000")
	c.CreateTopic("other", [][]int32{{1}})
	n, large := c.Node(1), strings.Repeat("x", 900<<10)
	n.Produce("other", "first")
	sendAsOneBatch(c, ct.DelayedBy(time.Hour, large), ct.DelayRecord("ready"))
	ct.WantCode(t, "produce", n.TryProduce("t", -1, ct.Timeout, "refused"), kerr.NotEnoughReplicas)
	n.Disks[0].Full.Store(true)
	c.Await("the disk is full", func() bool { return n.TryProduce("other", -1, ct.Timeout, large) == kerr.KafkaStorageError.Code })
	if start := purge(c.Cluster); start != 2 || n.ListOffset("t", ct.Earliest).Offset != start {
		t.Errorf("the purge has returned the offset %d", start)
	}
	c.WantWaiting()
	n.Disks[0].Full.Store(false)
	c.Send(ct.DelayRecord("kept"))
	wantDelivered(c, time.Now(), "kept")
}

func TestAPurgeDropsWhatAnOpenTransactionHasSentSoFar(t *testing.T) {
	c := startDelay(t, true)
	var producers []*kgo.Client
	send := func(when string) {
		for i, p := range producers {
			ct.Must(t, p.ProduceSync(t.Context(), ct.DelayRecord(fmt.Sprint(when, i)), ct.DelayedBy(time.Hour, fmt.Sprint(when, i))).FirstErr())
		}
	}
	for _, id := range []string{"committed", "aborted"} {
		p := c.Client(kgo.TransactionalID(id))
		ct.Must(t, p.BeginTransaction())
		producers = append(producers, p)
	}
	send("before")
	purge(c.Cluster)
	send("after")
	ct.Must(t, producers[1].EndTransaction(t.Context(), kgo.TryAbort))
	ct.EndTransaction(t, producers[0], kgo.TryCommit)
	reader := c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	c.Send(ct.DelayRecord("last"))
	var got []string
	ctx, cancel := context.WithTimeout(t.Context(), ct.Timeout)
	defer cancel()
	for !slices.Contains(got, "last") {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		ct.Must(t, ctx.Err())
	}
	if !slices.Equal(got, []string{"after0", "last"}) {
		t.Errorf("read %q", got)
	}
	c.Node(1).AwaitMetric("delay_waiting_messages", 1)
	c.WantWaiting("after0")
}

func TestAPurgeNeedsDeleteAndLeavesNoMarkInAPlainTopic(t *testing.T) {
	t.Parallel()
	c := ct.StartWithUsers(t, ct.Options{Single: true})
	n := c.Node(1)
	c.CreateTopic("t", [][]int32{{1}})
	c.CreateTopic("table", [][]int32{{1}}, "cleanup.policy", "compact")
	n.Produce("t", "a", "b")
	alice := c.Client(kgo.SeedBrokers(n.UsersAddr()), kgo.SASL(plain.Auth{User: "alice", Pass: "alice"}.AsMechanism()))
	n.Allow("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
	if _, err := queues.Purge(t.Context(), alice, "t"); !errors.Is(err, kerr.TopicAuthorizationFailed) ||
		n.ListOffset("t", ct.Earliest).Offset != 0 {
		t.Fatalf("without Delete: %v", err)
	}
	n.Allow("alice", kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, "t")
	_, err := queues.Purge(t.Context(), alice, "t")
	ct.Must(t, err)
	if start, end := n.ListOffset("t", ct.Earliest).Offset, n.ListOffset("t", ct.Latest).Offset; start != 2 || end != 2 {
		t.Errorf("the log has the offsets from %d to %d", start, end)
	}
	if _, err := queues.Purge(t.Context(), c.Client(), "table"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a compacted topic: %v", err)
	}
}

// startAdoptedQueue starts a cluster with the queue t, whose replicas are on the brokers 1 and 2.
func startAdoptedQueue(t *testing.T, s queues.Settings) (*ct.Cluster, *kgo.Client) {
	t.Parallel()
	c := ct.Start(t, ct.Options{Controllers: 1, Props: ct.WorkerProps()})
	c.CreateTopic("t", [][]int32{{1, 2}}, "min.insync.replicas", "1")
	c.CreateTopic("dlq.t", [][]int32{{3}}, "errors.deadletterqueue.group.enable", "true")
	client, hour := c.Client(), time.Hour.Milliseconds()
	s.Attempts, s.BackoffMs, s.MaxBackoffMs, s.TTLMs = 5, hour, hour, hour
	_, err := queues.Create(t.Context(), client, "t", s, queues.CreateOptions{Adopt: true})
	ct.Must(t, err)
	return c, client
}

func TestPurgedJobsAreNeitherDeliveredNorDeadLettersNorLost(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]queues.Settings{"plain": {}, "priorities": {Priorities: true}, "ordered": {Ordered: true}} {
		t.Run(name, func(t *testing.T) {
			c, client := startAdoptedQueue(t, settings)
			keyed := func(value string) *kgo.Record { return &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte(value)} }
			send := func(records ...*kgo.Record) { ct.Must(t, client.ProduceSync(t.Context(), records...).FirstErr()) }
			send(keyed("locked"), ct.DelayRecord("retrying"), ct.DelayRecord("rejected"), keyed("ready"), ct.DelayedBy(time.Hour, "late"))
			queue := c.WorkQueue(client)
			locked := c.ReceiveJob(queue, "locked#1")
			c.WantOutcome(queues.Release(t.Context(), queue, "", c.ReceiveJob(queue, "retrying#1").Receipt), nil)
			c.SetConfig("dlq.t", "max.message.bytes", "1")
			c.Await("the leader knows the limit", func() bool { return c.Node(1).TopicConfig("dlq.t", "max.message.bytes") == "1" })
			c.WantOutcome(queues.Reject(t.Context(), queue, "", c.ReceiveJob(queue, "rejected#1").Receipt), nil)
			c.AwaitJobs(client, "1 1 1 1 1")

			purge(c)
			c.AwaitJobs(client, "0 0 0 0 0")
			c.SetConfig("dlq.t", "max.message.bytes", "100000")
			c.WantOutcome(queues.Reject(t.Context(), queue, "", locked.Receipt), queues.ErrLockEnded)
			send(keyed("kept"))
			c.WantOutcome(queues.Accept(t.Context(), queue, c.ReceiveJob(queue, "kept#1").Receipt), nil)
			// The delayed job counts too, unless the group has already passed over its record.
			if n := c.Node(1).Metric("share_discarded_records_total"); n != 4 && n != 5 {
				t.Errorf("%v records count as purged", n)
			}
			c.Node(1).AwaitMetric("share_waiting_dead_letters", 0)
			if lost, letters := c.Node(1).Metric("share_given_up_records_total"),
				c.Node(3).ListOffset("dlq.t", ct.Latest).Offset; lost != 0 || letters != 0 {
				t.Errorf("%v records count as lost, and %d are dead letters", lost, letters)
			}
		})
	}
}

func TestTheNextLeaderTellsAPurgeFromALoss(t *testing.T) {
	c, client := startAdoptedQueue(t, queues.Settings{})
	ct.Must(t, client.ProduceSync(t.Context(), ct.DelayRecord("accepted"), ct.DelayRecord("purged")).FirstErr())
	queue := c.WorkQueue(client)
	c.WantOutcome(queues.Accept(t.Context(), queue, c.ReceiveJob(queue, "accepted#1").Receipt), nil)
	c.Stop(c.Node(1)) // node 2 has not loaded the group's state when it purges
	c.Start(c.Node(1))
	c.AwaitISR("t", 0, 1, 2)
	purge(c)
	c.Crash(c.Node(2))
	ct.Must(t, client.ProduceSync(t.Context(), ct.DelayRecord("kept")).FirstErr())
	c.WantOutcome(queues.Accept(t.Context(), queue, c.ReceiveJob(queue, "kept#1").Receipt), nil)
	if lost := c.Node(1).Metric("share_given_up_records_total"); lost != 0 {
		t.Errorf("%v records count as lost", lost)
	}
}
