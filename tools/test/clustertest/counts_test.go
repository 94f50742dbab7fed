package clustertest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/broker/extension/counts"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

// awaitSeries waits until a running broker exports the given line.
func (c *Cluster) awaitSeries(line string) {
	c.t.Helper()
	c.Await(line, func() bool {
		for _, n := range c.Running() {
			if _, text := n.Get("/metrics"); strings.Contains(text, "millrace_"+line+"\n") {
				return true
			}
		}
		return false
	})
}

// awaitLag waits until clients and the metrics show the lag of a group that reads one topic.
func (c *Cluster) awaitLag(client *kgo.Client, group, topic string, lag, delayed int64) {
	c.t.Helper()
	c.Await(fmt.Sprintf("%s has a lag of %d", group, lag), func() bool {
		g, _, err := admin.FindPartition(c.t.Context(), client, group)
		return err == nil && int64(g.Lag) == lag && g.Delayed == delayed
	})
	c.awaitSeries(fmt.Sprintf("group_lag_records{group=%q,topic=%q} %d", group, topic, lag))
}

func (c *Cluster) commitAt(client *kgo.Client, group, topic string, offset int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	c.Await("the offset is committed", func() bool { return kadm.NewClient(client).CommitAllOffsets(c.t.Context(), group, offsets) == nil })
}

func TestLagCountsOnlyRecordsThatCanBeDelivered(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: map[string]string{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}})
	ctx, client := t.Context(), c.Client()
	c.CreateTopic("t", [][]int32{{2}}, "queue.features", "delay")
	c.CreateTopic("plain", [][]int32{{3}})
	must(t, createView(ctx, client, "eu", "t", "region = 'eu'"))

	all := []*kgo.Record{inRegion(0, "us 0"), inRegion(0, "eu 1")}
	for range 100 {
		all = append(all, recordWith("later", "millrace.delay.ms", 86_400_000))
	}
	must(t, client.ProduceSync(ctx, all...).FirstErr())
	producer := c.Client(kgo.TransactionalID("x"), kgo.DefaultProduceTopic("plain"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr())
		must(t, producer.EndTransaction(ctx, commit))
	}

	c.commitAt(client, "done", "t", 2)
	c.commitAt(client, "behind", "t", 0)
	c.commitAt(client, "viewer", "eu", 0)
	c.commitAt(client, "before-marker", "plain", 2)
	c.commitAt(client, "in-transaction", "plain", 1)
	c.awaitLag(client, "done", "t", 0, 100)
	c.awaitLag(client, "behind", "t", 2, 100)
	c.awaitLag(client, "viewer", "eu", 1, 0)
	c.awaitLag(client, "before-marker", "plain", 0, 0)
	c.awaitLag(client, "in-transaction", "plain", 1, 0)
}

func TestAQueueIsCountedAcrossAFailover(t *testing.T) {
	c := startForShareFetch(t, "errors.deadletterqueue.copy.headers.enable", "true")
	ctx, client := t.Context(), c.Client()
	c.CreateTopic("g", [][]int32{{2, 3}}, "min.insync.replicas", "1", "queue.features", "delay", "retention.consumed.groups", "g")
	send := func(headers ...kgo.RecordHeader) {
		must(t, client.ProduceSync(ctx, &kgo.Record{Topic: "g", Headers: headers}).FirstErr())
	}
	send(kgo.RecordHeader{Key: "millrace.delay.ms", Value: []byte("86400000")})
	for range 3 {
		send()
	}
	worker := c.Client(kgo.ShareGroup("g"), kgo.ConsumeTopics("g"))
	var jobs []*kgo.Record
	for len(jobs) < 3 && ctx.Err() == nil {
		jobs = append(jobs, worker.PollFetches(ctx).Records()...)
	}
	jobs[1].Ack(kgo.AckAccept)
	jobs[2].Ack(kgo.AckReject)
	must(t, worker.FlushAcks(ctx))
	for _, line := range []string{
		`queue_jobs{queue="g",state="locked"} 1`, `queue_jobs{queue="g",state="delayed"} 1`, `queue_deliveries_total{queue="g"} 3`,
		`queue_acknowledgements_total{outcome="accepted",queue="g"} 1`, `queue_dead_letters_total{queue="g"} 1`,
	} {
		c.awaitSeries(line)
	}
	jobs[0].Ack(kgo.AckRelease)
	worker.Close()
	send()
	c.awaitLag(client, "g", "g", 2, 1)
	c.awaitSeries(`queue_acknowledgements_total{outcome="rejected",queue="g"} 1`) // the share partition is no longer loaded

	c.Crash(c.Node(2))
	c.Await("the new leader counts the jobs", func() bool {
		j, err := queues.Counts(ctx, client, "g", "g")
		return err == nil && j.Exact() && j.Ready == 2 && j.Lag() == 2 && j.Delayed == 1 && j.OldestAge() > 0
	})
	described, err := kadm.NewClient(client).DescribeShareGroupOffsets(ctx, "g")
	must(t, err)
	if lag := described["g"].Offsets["g"][0].Lag; lag != 2 {
		t.Errorf("DescribeShareGroupOffsets has a lag of %d", lag)
	}
	all, err := queues.CountAll(ctx, client, []queues.Subscription{{Topic: "missing", Group: "g"}, {Topic: "g", Group: "g"}})
	must(t, err)
	wantError(t, "a missing topic", all[0].Err, kerr.UnknownTopicOrPartition)
	if all[1].Ready != 2 {
		t.Errorf("%+v", all[1])
	}
}

func TestCountsNeedTheRightsToTheTopicTheGroupAndTheView(t *testing.T) {
	t.Parallel()
	c := startWithUsers(t, Options{Single: true})
	ctx, n := t.Context(), c.Node(1)
	c.CreateTopic("t", onFirst)
	c.CreateTopic("secret", onFirst)
	c.send(inRegion(0, "us 0"), inRegion(0, "eu 1"))
	for _, view := range []string{"described", "read"} {
		must(t, createView(ctx, c.Client(), view, "t", "region = 'eu'"))
	}
	n.allow("bob", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "t")
	n.allow("bob", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "described")
	n.allow("bob", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "read")
	n.allow("bob", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, "own")
	bob := c.Client(kgo.SeedBrokers(n.usersAddr()), kgo.SASL(plain.Auth{User: "bob", Pass: "bob"}.AsMechanism()))
	leaders, err := records.LookUpAll(ctx, c.Client(), []string{"t", "secret", "described", "read"})
	must(t, err)
	for q, want := range map[counts.Question]counts.Answer{
		{Topic: "t"}:                      {Count: counts.Count{Ready: 2}},
		{Topic: "t", ShareGroup: "own"}:   {Count: counts.Count{Ready: 2}},
		{Topic: "read"}:                   {Count: counts.Count{Ready: 1}},
		{Topic: "t", ShareGroup: "other"}: {Err: kerr.GroupAuthorizationFailed},
		{Topic: "secret"}:                 {Err: kerr.TopicAuthorizationFailed},
		{Topic: "described"}:              {Err: kerr.TopicAuthorizationFailed},
	} {
		if got := leaders.Count(ctx, bob, counts.Query{Questions: []counts.Question{q}})[0]; got.Err != want.Err || got.Ready != want.Ready {
			t.Errorf("%+v: %+v, want %+v", q, got, want)
		}
	}
}
