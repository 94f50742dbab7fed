package clustertest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/extension/mirrors"
	"millrace/broker/extension/waiting"
	"millrace/broker/queue/header"
	"millrace/tools/client/queues"
)

func withDelay(c *Cluster) *delayCluster { return &delayCluster{Cluster: c, client: c.Client()} }

func (c *Cluster) createQueue(s queues.Settings) {
	c.t.Helper()
	_, err := queues.Create(c.t.Context(), c.Client(), "t", s, queues.CreateOptions{})
	must(c.t, err)
}

// finishJobs receives and accepts jobs in the given order, each in its first attempt.
func (c *Cluster) finishJobs(values ...string) {
	c.t.Helper()
	queue := c.workQueue(c.Client())
	for _, v := range values {
		c.wantOutcome(queues.Accept(c.t.Context(), queue, c.receiveJob(queue, v+"#1").Receipt), nil)
	}
}

func (c *Cluster) awaitStart(want int64) {
	c.t.Helper()
	c.Await(fmt.Sprintf("the log starts at offset %d", want), func() bool { return c.Node(1).earliestOffset("t", 0) == want })
}

func TestWaitingMessagesSurviveAPromotionAndOnlyOneSideReleasesThem(t *testing.T) {
	first, second := startTwoSites(t)
	first.CreateTopic("t", onFirst, "queue.features", "delay")
	a, b := withDelay(first), withDelay(second)
	a.send(delayedBy(time.Hour, "carried"), delayedBy(2*time.Hour, "cancelled"), delayRecord("recurring", header.Cron, "@every 3h"))
	filler := sendValues(t, a.client, "t", 0, "filler", 40)
	b.copyFrom(first)
	b.wantWaiting("carried", "cancelled", "recurring")
	a.cancel(1, waiting.Cancelled)
	a.wantTrimmedTo(int64(3+len(filler)), int64(3+len(filler)))
	a.send(delayedBy(4*time.Hour, "late"))
	a.wantDelivered(time.Now().Add(100 * time.Millisecond))
	b.awaitCopy(first, "t", 0) // with the same batches, so it has released nothing itself
	if m := b.wantWaiting("carried", "recurring", "late"); m[0].Offset != 0 || m[1].Offset != 2 {
		t.Fatalf("the messages have lost their offsets: %+v", m)
	}
	if _, err := queues.CancelOffsets(t.Context(), b.client, "t", 0, 0); err == nil {
		t.Fatal("a message was cancelled in the copy")
	}

	a.send(delayedBy(2*time.Second, "during the promotion"))
	b.mirror(mirrors.Command{Verb: mirrors.Promote})
	frozen := a.storedLog("t", 0).end
	b.ends = a.ends
	b.wantDelivered(time.Now().Add(2*time.Second), "during the promotion")
	b.cancel(0, waiting.Cancelled)
	b.wantWaiting("recurring", "late")
	if end := a.storedLog("t", 0).end; end != frozen {
		t.Errorf("the source has grown from %d to %d after the promotion", frozen, end)
	}
}

func TestACopyReleasesWhatIsOverdueOnlyAfterTheFailover(t *testing.T) {
	t.Parallel()
	first, second := Start(t, Options{Single: true}), New(t, Options{Single: true})
	second.Node(1).SetClockOffset(3 * time.Hour) // so that two messages are due here, but not on the source
	second.Start(second.Nodes...)
	first.CreateTopic("t", onFirst, "queue.features", "delay")
	a, b := withDelay(first), withDelay(second)
	a.send(delayedBy(time.Hour, "once"), delayRecord("recurring", header.Cron, "@every 2h"), delayedBy(24*time.Hour, "late"))
	b.copyFrom(first)
	a.Crash(a.Node(1))
	b.wantWaiting("once", "recurring", "late")
	if end := b.storedLog("t", 0).end; end != 3 {
		t.Fatalf("the copy has grown to %d", end)
	}
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	wantPolled(t, b.Client(kgo.ConsumeTopics("t")), "once", "recurring")
	b.wantWaiting("recurring", "late")
}

func TestAFailbackRestoresTheWaitingMessagesOfTheOtherCluster(t *testing.T) {
	for _, carried := range []bool{false, true} {
		t.Run(fmt.Sprint("carried=", carried), func(t *testing.T) {
			first, second := startTwoSites(t)
			first.CreateTopic("t", onFirst, "queue.features", "delay")
			a, b := withDelay(first), withDelay(second)
			a.send(delayedBy(time.Hour, "kept"), delayedBy(2*time.Hour, "cancelled in the cut"), delayedBy(3*time.Hour, "cancelled later"))
			sendValues(t, a.client, "t", 0, "filler", 40)
			b.copyFrom(first)
			b.pauseCopy()
			a.cancel(1, waiting.Cancelled)
			a.send(delayedBy(4*time.Hour, "lost"))
			if carried {
				a.wantTrimmedTo(43, 43)
			}
			a.wantWaiting("kept", "cancelled later", "lost")
			b.mirror(mirrors.Command{Verb: mirrors.Failover})
			b.cancel(2, waiting.Cancelled)
			b.send(delayedBy(5*time.Hour, "new"))
			sendValues(t, b.client, "t", 0, "more", 10)

			a.mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.asSource()})
			a.awaitCopy(second, "t", 0)
			a.wantWaiting("kept", "cancelled in the cut", "new")
			if saved := a.committedValues(a.mirrorStatus().Topics[0].CutTopic, 0); !slices.Contains(saved, "lost") {
				t.Errorf("the cut has saved %q", saved)
			}
			a.mirror(mirrors.Command{Verb: mirrors.Promote})
			a.cancel(0, waiting.Cancelled)
			a.wantWaiting("cancelled in the cut", "new")
		})
	}
}

func TestAQueueKeepsItsPositionThroughAFailoverAndAFailback(t *testing.T) {
	a, b := startTwoSites(t)
	settings := queues.DefaultSettings()
	settings.Attempts = 3
	a.createQueue(settings)
	must(t, createView(t.Context(), a.Client(), "urgent", "t", "region = 'eu'"))
	jobs := sendValues(t, a.Client(), "t", 0, "job", 8)
	b.copyFrom(a)
	queue := a.workQueue(a.Client())
	a.wantOutcome(queues.Reject(t.Context(), queue, a.receiveJob(queue, "job0#1").Receipt), nil)
	a.finishJobs(jobs[1:3]...)
	a.awaitStart(3)
	b.awaitShareStart("t", 3)
	b.awaitCopy(a, "t", 0)
	b.awaitCopy(a, "dlq.t", 0)
	b.Await("the queue's configs are copied", func() bool { return b.groupOverrides("t") == a.groupOverrides("t") })
	b.awaitJobs(b.Client(), "5 0 0 0 0")
	b.pauseCopy()
	a.finishJobs(slices.Concat(jobs[3:], sendValues(t, a.Client(), "t", 0, "not copied", 4))...)
	a.awaitStart(12)
	a.Crash(a.Node(1))

	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	q, err := queues.Describe(t.Context(), b.Client(), "t")
	if err != nil || len(q.Warnings) > 0 || q.Ready != 5 || q.Settings.Attempts != 3 {
		t.Fatalf("after the failover the queue is %+v, %v", q, err)
	}
	queue = b.workQueue(b.Client())
	b.wantOutcome(queues.Reject(t.Context(), queue, b.receiveJob(queue, "job3#1").Receipt), nil)
	b.finishJobs(jobs[4:6]...)
	b.awaitStart(6)
	wantValues(t, "the dead letters", b.committedValues("dlq.t", 0), jobs[:1], jobs[3:4])
	later := sendValues(t, b.Client(), "t", 0, "later", 6)
	must(t, b.Client().ProduceSync(t.Context(), inRegion(0, "eu job")).FirstErr())
	wantPolled(t, b.Client(kgo.ConsumeTopics("urgent")), "eu job")

	a.Start(a.Node(1))
	a.mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.asSource()})
	a.awaitCopy(b, "t", 0)
	a.mirror(mirrors.Command{Verb: mirrors.Promote})
	a.finishJobs(slices.Concat(jobs[6:], later, []string{"eu job"})...)
	a.awaitJobs(a.Client(), "0 0 0 0 0")
	a.Await("the finished jobs are deleted", func() bool { return a.Node(1).earliestOffset("t", 0) >= 16 })
	wantValues(t, "the dead letters", a.committedValues("dlq.t", 0), jobs[:1], jobs[3:4])
}

func TestAMirrorOfAQueueSkipsTheJobsThatTheSourceHasFinished(t *testing.T) {
	a, b := startTwoSites(t)
	a.createQueue(queues.DefaultSettings())
	client := a.Client()
	withDelay(a).send(delayedBy(time.Hour, "waiting"))
	jobs := sendValues(t, client, "t", 0, "copied", 2)
	b.copyFrom(a)
	b.pauseCopy()
	a.finishJobs(slices.Concat(jobs, sendValues(t, client, "t", 0, "finished", 10))...)
	a.Await("the source has deleted the jobs", func() bool { return a.Node(1).earliestOffset("t", 0) >= 13 })
	left := sendValues(t, client, "t", 0, "left", 2)
	b.mirror(mirrors.Command{Verb: mirrors.Resume})
	b.mirror(mirrors.Command{Verb: mirrors.Promote})
	b.finishJobs(left...)
	b.awaitJobs(b.Client(), "0 0 0 0 1")
	withDelay(b).wantWaiting("waiting")
}

func TestADeadLetterWaitsUntilItsTopicIsWritable(t *testing.T) {
	a, b := startTwoSites(t)
	a.createQueue(queues.DefaultSettings())
	jobs := sendValues(t, a.Client(), "t", 0, "job", 2)
	b.copyFrom(a)
	b.mirror(mirrors.Command{Verb: mirrors.Promote, Topics: mirrors.Filter{Include: []string{"t"}}})
	reject := func(want string) {
		t.Helper()
		retries, queue := b.Node(1).Metric("share_dead_letter_retries_total"), b.workQueue(b.Client())
		b.wantOutcome(queues.Reject(t.Context(), queue, b.receiveJob(queue, want).Receipt), nil)
		b.Await("the dead letter is refused", func() bool { return b.Node(1).Metric("share_dead_letter_retries_total") > retries })
		b.Node(1).awaitMetric("share_archiving_records", 1)
	}
	reject("job0#1")
	b.mirror(mirrors.Command{Verb: mirrors.Promote})
	b.Node(1).awaitMetric("share_archiving_records", 0)

	must(t, setConfigs(t.Context(), b.Client(), "dlq.t", "read.only", "true"))
	reject("job1#1")
	must(t, setConfigs(t.Context(), b.Client(), "dlq.t", "read.only", ""))
	b.Node(1).awaitMetric("share_archiving_records", 0)
	wantValues(t, "the dead letters", b.committedValues("dlq.t", 0), jobs)
}

func TestLookUpsCountsAndTheTTLForgetTheRecordsOfACut(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst, "queue.features", "delay,ttl,index")
	produce := func(c *Cluster, records ...*kgo.Record) { withDelay(c).send(records...) }
	expired := func() *kgo.Record { return aged("expired", time.Hour, time.Minute) }
	wantState := func(c *Cluster, found string, lag, delayed int64, values ...string) {
		t.Helper()
		client := c.Client(kgo.ConsumeTopics("t"))
		wantPolled(t, client, values...)
		wantFound(t, client, queues.Search{Topic: "t", Key: []byte("k")}, found)
		c.awaitLag(client, "g", "t", lag, delayed)
	}
	produce(a, keyed("k"), expired())
	a.commitWith("g", 0, -1, "")
	b.copyFrom(a)
	b.awaitCommittedIn("g", 0)
	wantState(b, "0:0:visible", 1, 0, "value of k")
	produce(a, delayedBy(time.Hour, "waiting"))
	b.awaitCopy(a, "t", 0)
	wantState(b, "0:0:visible", 1, 1, "value of k")

	b.pauseCopy()
	produce(a, keyed("k"), delayedBy(time.Hour, "lost"), expired(), expired(), expired())
	wantState(a, "0:3:visible 0:0:visible", 2, 2, "value of k", "value of k")
	b.mirror(mirrors.Command{Verb: mirrors.Failover}) // its marker has offset 3
	produce(b, keyed("x"), keyed("y"), keyed("k"), keyed("z"), expired())
	a.mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.asSource()})
	a.awaitCopy(b, "t", 0)
	wantState(a, "0:6:visible 0:0:visible", 5, 1, "value of k", "value of k", "value of x", "value of y", "value of z")
}

func TestAShareConsumerThatRunsDuringAFailbackGetsTheNewRecords(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	sendValues(t, a.Client(), "t", 0, "copied", 1)
	b.copyFrom(a)
	b.pauseCopy()
	a.setShareStart("only here", 1)
	lost := sendValues(t, a.Client(), "t", 0, "lost", 9)
	worker := a.Client(kgo.ShareGroup("only here"), kgo.ConsumeTopics("t"))
	wantPolled(t, worker, lost...)
	worker.MarkAcks(kgo.AckAccept)
	must(t, worker.FlushAcks(t.Context()))
	a.awaitShareStart("only here", 10)
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	later := sendValues(t, b.Client(), "t", 0, "later", 3)
	a.mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.asSource()})

	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	var got []string
	for len(got) < len(later) && ctx.Err() == nil {
		worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	wantValues(t, "the share consumer", got, later)
}

func TestAPromotedGroupReadsTheRecordsBelowACommitThatWasBeyondTheLogEnd(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst, "retention.consumed.groups", "g")
	a.Node(1).produce("t", "finished")
	a.commitWith("g", 1, -1, "")
	a.awaitStart(1)
	a.commitWith("g", 3, -1, "")
	a.Await("the group is moved back", func() bool { return a.Node(1).Logged("moved a group back") })
	a.Node(1).produce("t", "skipped", "skipped", "read")
	a.commitWith("g", 4, -1, "")
	b.copyFrom(a)
	b.awaitRounds(a)
	b.wantCommittedIn("g", 1)
	b.mirror(mirrors.Command{Verb: mirrors.Promote})
	b.wantCommittedIn("g", 1)
}
