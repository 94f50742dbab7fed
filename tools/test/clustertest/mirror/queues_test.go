//go:build long

package mirror

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/queue/header"
	"millrace/tools/client/queues"
	ct "millrace/tools/test/clustertest"
)

func TestACopyReleasesWhatIsOverdueOnlyAfterTheFailover(t *testing.T) {
	t.Parallel()
	first, second := ct.Start(t, ct.Options{Single: true}), ct.New(t, ct.Options{Single: true})
	second.Node(1).SetClockOffset(3 * time.Hour) // so that two messages are due here, but not on the source
	second.Start(second.Nodes...)
	first.CreateTopic("t", ct.OnFirst, "queue.features", "delay")
	a, b := ct.WithDelay(first), ct.WithDelay(second)
	a.Send(ct.DelayedBy(time.Hour, "once"), ct.DelayRecord("recurring", header.Cron, "@every 2h"), ct.DelayedBy(24*time.Hour, "late"))
	b.CopyFrom(first)
	a.Crash(a.Node(1))
	b.WantWaiting("once", "recurring", "late")
	if end := b.StoredLog("t", 0).End; end != 3 {
		t.Fatalf("the copy has grown to %d", end)
	}
	b.Mirror(mirrors.Command{Verb: mirrors.Failover})
	ct.WantPolled(t, b.Client(kgo.ConsumeTopics("t")), "once", "recurring")
	b.WantWaiting("recurring", "late")
}

func TestAQueueKeepsItsPositionThroughAFailoverAndAFailback(t *testing.T) {
	a, b := ct.StartTwoSites(t)
	settings := queues.DefaultSettings()
	settings.Attempts = 3
	a.CreateQueue(settings)
	ct.Must(t, ct.CreateView(t.Context(), a.Client(), "urgent", "t", "region = 'eu'"))
	jobs := ct.SendValues(t, a.Client(), "t", 0, "job", 8)
	b.CopyFrom(a)
	queue := a.WorkQueue(a.Client())
	a.WantOutcome(queues.Reject(t.Context(), queue, "", a.ReceiveJob(queue, "job0#1").Receipt), nil)
	a.FinishJobs(jobs[1:3]...)
	a.AwaitStart(3)
	awaitShareStart(b, "t", 3)
	b.AwaitCopy(a, "t", 0)
	b.AwaitCopy(a, "dlq.t", 0)
	b.Await("the queue's configs are copied", func() bool { return groupOverrides(b, "t") == groupOverrides(a, "t") })
	b.AwaitJobs(b.Client(), "5 0 0 0 0")
	b.PauseCopy()
	a.FinishJobs(slices.Concat(jobs[3:], ct.SendValues(t, a.Client(), "t", 0, "not copied", 4))...)
	a.AwaitStart(12)
	a.Crash(a.Node(1))

	b.Mirror(mirrors.Command{Verb: mirrors.Failover})
	q, err := queues.Describe(t.Context(), b.Client(), "t")
	if err != nil || len(q.Warnings) > 0 || q.Ready != 5 || q.Settings.Attempts != 3 {
		t.Fatalf("after the failover the queue is %+v, %v", q, err)
	}
	queue = b.WorkQueue(b.Client())
	b.WantOutcome(queues.Reject(t.Context(), queue, "", b.ReceiveJob(queue, "job3#1").Receipt), nil)
	b.FinishJobs(jobs[4:6]...)
	b.AwaitStart(6)
	ct.WantValues(t, "the dead letters", b.CommittedValues("dlq.t", 0), jobs[:1], jobs[3:4])
	later := ct.SendValues(t, b.Client(), "t", 0, "later", 6)
	ct.Must(t, b.Client().ProduceSync(t.Context(), ct.InRegion(0, "eu job")).FirstErr())
	ct.WantPolled(t, b.Client(kgo.ConsumeTopics("urgent")), "eu job")

	a.Start(a.Node(1))
	a.Mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.AsSource()})
	a.AwaitCopy(b, "t", 0)
	a.Mirror(mirrors.Command{Verb: mirrors.Promote})
	a.FinishJobs(slices.Concat(jobs[6:], later, []string{"eu job"})...)
	a.AwaitJobs(a.Client(), "0 0 0 0 0")
	a.Await("the finished jobs are deleted", func() bool { return a.Node(1).EarliestOffset("t", 0) >= 16 })
	ct.WantValues(t, "the dead letters", a.CommittedValues("dlq.t", 0), jobs[:1], jobs[3:4])
}

func TestAMirrorOfAQueueSkipsTheJobsThatTheSourceHasFinished(t *testing.T) {
	a, b := ct.StartTwoSites(t)
	a.CreateQueue(queues.DefaultSettings())
	client := a.Client()
	ct.WithDelay(a).Send(ct.DelayedBy(time.Hour, "waiting"))
	jobs := ct.SendValues(t, client, "t", 0, "copied", 2)
	b.CopyFrom(a)
	b.PauseCopy()
	a.FinishJobs(slices.Concat(jobs, ct.SendValues(t, client, "t", 0, "finished", 10))...)
	a.Await("the source has deleted the jobs", func() bool { return a.Node(1).EarliestOffset("t", 0) >= 13 })
	left := ct.SendValues(t, client, "t", 0, "left", 2)
	b.Mirror(mirrors.Command{Verb: mirrors.Resume})
	b.Mirror(mirrors.Command{Verb: mirrors.Promote})
	b.FinishJobs(left...)
	b.AwaitJobs(b.Client(), "0 0 0 0 1")
	ct.WithDelay(b).WantWaiting("waiting")
}

func TestADeadLetterWaitsUntilItsTopicIsWritable(t *testing.T) {
	a, b := ct.StartTwoSites(t)
	a.CreateQueue(queues.DefaultSettings())
	jobs := ct.SendValues(t, a.Client(), "t", 0, "job", 2)
	b.CopyFrom(a)
	b.Mirror(mirrors.Command{Verb: mirrors.Promote, Topics: mirrors.Filter{Include: []string{"t"}}})
	reject := func(want string) {
		t.Helper()
		retries, queue := b.Node(1).Metric("share_dead_letter_retries_total"), b.WorkQueue(b.Client())
		b.WantOutcome(queues.Reject(t.Context(), queue, "", b.ReceiveJob(queue, want).Receipt), nil)
		b.Await("the dead letter is refused", func() bool { return b.Node(1).Metric("share_dead_letter_retries_total") > retries })
		b.Node(1).AwaitMetric("share_archiving_records", 1)
	}
	reject("job0#1")
	b.Mirror(mirrors.Command{Verb: mirrors.Promote})
	b.Node(1).AwaitMetric("share_archiving_records", 0)

	ct.Must(t, ct.SetConfigs(t.Context(), b.Client(), "dlq.t", "read.only", "true"))
	reject("job1#1")
	ct.Must(t, ct.SetConfigs(t.Context(), b.Client(), "dlq.t", "read.only", ""))
	b.Node(1).AwaitMetric("share_archiving_records", 0)
	ct.WantValues(t, "the dead letters", b.CommittedValues("dlq.t", 0), jobs)
}

func TestLookUpsCountsAndTheTTLForgetTheRecordsOfACut(t *testing.T) {
	a, b := ct.StartTwoSites(t)
	a.CreateTopic("t", ct.OnFirst, "queue.features", "delay,ttl,index")
	produce := func(c *ct.Cluster, records ...*kgo.Record) { ct.WithDelay(c).Send(records...) }
	expired := func() *kgo.Record { return ct.Aged("expired", time.Hour, time.Minute) }
	wantState := func(c *ct.Cluster, found string, lag, delayed int64, values ...string) {
		t.Helper()
		client := c.Client(kgo.ConsumeTopics("t"))
		ct.WantPolled(t, client, values...)
		ct.WantFound(t, client, queues.FindQuery{Topic: "t", Key: []byte("k")}, found)
		c.AwaitLag(client, "g", "t", lag, delayed)
	}
	produce(a, ct.Keyed("k"), expired())
	commitWith(a, "g", 0, -1, "")
	b.CopyFrom(a)
	awaitCommittedIn(b, "g", 0)
	wantState(b, "0:0:visible", 1, 0, "value of k")
	produce(a, ct.DelayedBy(time.Hour, "waiting"))
	b.AwaitCopy(a, "t", 0)
	wantState(b, "0:0:visible", 1, 1, "value of k")

	b.PauseCopy()
	produce(a, ct.Keyed("k"), ct.DelayedBy(time.Hour, "lost"), expired(), expired(), expired())
	wantState(a, "0:3:visible 0:0:visible", 2, 2, "value of k", "value of k")
	b.Mirror(mirrors.Command{Verb: mirrors.Failover}) // its marker has offset 3
	produce(b, ct.Keyed("x"), ct.Keyed("y"), ct.Keyed("k"), ct.Keyed("z"), expired())
	a.Mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.AsSource()})
	a.AwaitCopy(b, "t", 0)
	wantState(a, "0:6:visible 0:0:visible", 5, 1, "value of k", "value of k", "value of x", "value of y", "value of z")
}

func TestAShareConsumerThatRunsDuringAFailbackGetsTheNewRecords(t *testing.T) {
	a, b := ct.StartTwoSites(t)
	a.CreateTopic("t", ct.OnFirst)
	ct.SendValues(t, a.Client(), "t", 0, "copied", 1)
	b.CopyFrom(a)
	b.PauseCopy()
	a.SetShareStart("only here", 1)
	lost := ct.SendValues(t, a.Client(), "t", 0, "lost", 9)
	worker := a.Client(kgo.ShareGroup("only here"), kgo.ConsumeTopics("t"))
	ct.WantPolled(t, worker, lost...)
	worker.MarkAcks(kgo.AckAccept)
	ct.Must(t, worker.FlushAcks(t.Context()))
	awaitShareStart(a, "only here", 10)
	b.Mirror(mirrors.Command{Verb: mirrors.Failover})
	later := ct.SendValues(t, b.Client(), "t", 0, "later", 3)
	a.Mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.AsSource()})

	ctx, cancel := context.WithTimeout(t.Context(), ct.Timeout)
	defer cancel()
	var got []string
	for len(got) < len(later) && ctx.Err() == nil {
		worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	ct.WantValues(t, "the share consumer", got, later)
}

func TestAPromotedGroupReadsTheRecordsBelowACommitThatWasBeyondTheLogEnd(t *testing.T) {
	a, b := ct.StartTwoSites(t)
	a.CreateTopic("t", ct.OnFirst, "retention.consumed.groups", "g")
	a.Node(1).Produce("t", "finished")
	commitWith(a, "g", 1, -1, "")
	a.AwaitStart(1)
	commitWith(a, "g", 3, -1, "")
	a.Await("the group is moved back", func() bool { return a.Node(1).Logged("moved a group back") })
	a.Node(1).Produce("t", "skipped", "skipped", "read")
	commitWith(a, "g", 4, -1, "")
	b.CopyFrom(a)
	awaitRounds(b, a)
	wantCommittedIn(b, "g", 1)
	b.Mirror(mirrors.Command{Verb: mirrors.Promote})
	wantCommittedIn(b, "g", 1)
}
