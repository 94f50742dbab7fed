//go:build long

package tier

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/tier/store"
	"millrace/broker/feature/tier/store/storetest"
	"millrace/broker/feature/tier/tiers"
	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/tools/client/queues"
	ct "millrace/tools/test/clustertest"
)

// duringUpload makes a backup, and calls f while the first object with records of a topic is on its way to the store.
func (c tierCluster) duringUpload(topic string, f func()) {
	c.T().Helper()
	listed, err := kadm.NewClient(c.Client()).ListTopics(c.T().Context(), topic)
	ct.Must(c.T(), err)
	dir, reached, resume := "/"+meta.ID(listed[topic].ID).String()+"/", make(chan struct{}), make(chan struct{})
	reach, release := sync.OnceFunc(func() { close(reached) }), sync.OnceFunc(func() { close(resume) })
	defer release()
	c.store.SetFaults(func(r storetest.Request) storetest.Fault {
		if r.Operation == store.Put && strings.Contains(r.Name, dir) && strings.Contains(r.Name, ".log.") {
			reach()
			<-resume
		}
		return storetest.None
	})
	number := c.command(tiers.Command{Verb: tiers.Begin}).Begun
	select {
	case <-reached:
	case <-time.After(ct.Timeout):
		c.T().Fatal("the backup has uploaded nothing")
	}
	f()
	release()
	c.awaitBackup(number)
}

// duringEveryUpload makes a backup, and calls f whenever an object with records of a topic is on its way to the store.
func (c tierCluster) duringEveryUpload(topic string, f func()) {
	c.T().Helper()
	listed, err := kadm.NewClient(c.Client()).ListTopics(c.T().Context(), topic)
	ct.Must(c.T(), err)
	dir, reached, done := "/"+meta.ID(listed[topic].ID).String()+"/", make(chan chan struct{}), make(chan struct{})
	defer close(done)
	c.store.SetFaults(func(r storetest.Request) storetest.Fault {
		if r.Operation == store.Put && strings.Contains(r.Name, dir) && strings.Contains(r.Name, ".log.") {
			resume := make(chan struct{})
			select {
			case reached <- resume:
				<-resume
			case <-done:
			}
		}
		return storetest.None
	})
	c.command(tiers.Command{Verb: tiers.Begin})
	c.Await("the backup is complete", func() bool {
		select {
		case resume := <-reached:
			defer close(resume)
			f()
		default:
		}
		return len(c.tierStatus().Backups) > 0
	})
}

func TestABackupHasEveryKeyAlthoughCompactionOvertakesItsUploads_Long(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true, Props: ct.FrequentCleaning})
	c.CreateTopic("t", ct.OnFirst, "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0")
	const keys = 80 // more than one object
	write := func(version string, bytes int) {
		client := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for i := range keys {
			record := &kgo.Record{Topic: "t", Key: fmt.Append(nil, "key ", i), Value: []byte(version + strings.Repeat(" ", bytes))}
			ct.Must(t, client.ProduceSync(t.Context(), record).FirstErr())
		}
	}
	write("old", 900_000)
	c.duringUpload("t", func() {
		write("new", 0)
		ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "max.compaction.lag.ms", "1")) // which ends the only segment
		c.awaitPartition("t", "is compacted", func(p tiers.Partition) bool { return p.LocalBytes < 1<<20 })
	})
	c.restore(tiers.Command{Topic: "t", As: "copy"})
	if got := c.SmallValues("copy"); len(got) != keys {
		t.Errorf("the copy has the last values of %d of %d keys", len(got), keys)
	}
}

func TestABackupHasAJobThatMovesToItsDeadLetterTopicMeanwhile(t *testing.T) {
	old := startTiered(t, ct.Options{Single: true})
	settings := queues.DefaultSettings()
	settings.Attempts = 3
	old.CreateQueue(settings)
	jobs := ct.SendValues(t, old.Client(), "t", 0, "job", 2)
	queue := old.WorkQueue(old.Client())
	first := old.ReceiveJob(queue, "job0#1")
	old.duringUpload(meta.ConsumerOffsets, func() { // before the queue
		old.WantOutcome(queues.Reject(t.Context(), queue, "", first.Receipt), nil)
		ct.WantValues(t, "the dead letters", old.readFrom(t, "dlq.t", 0, 1), jobs[:1])
		if wait.ForTrue(1500*time.Millisecond, 50*time.Millisecond, func() bool { return old.Node(1).EarliestOffset("t", 0) > 0 }) {
			t.Error("the queue has deleted a job that the backup's positions show as unfinished")
		}
	})
	old.AwaitStart(1) // the hold has ended

	c := startOn(t, old.store, ct.Options{Single: true})
	c.restore(tiers.Command{})
	ct.WantValues(t, "the restored jobs", c.readFrom(t, "t", 0, 2), jobs)
}

func TestABackupHasAWaitingMessageThatIsCarriedForwardMeanwhile(t *testing.T) {
	t.Parallel()
	for name, configs := range map[string][]string{"plain": nil, "tiered": {"remote.storage.enable", "true"}} {
		t.Run(name, func(t *testing.T) {
			c := startTiered(t, ct.Options{Single: true})
			c.CreateTopic("t", ct.OnFirst, append(configs, "queue.features", "delay", "segment.bytes", "1048576")...)
			c.send("t", "first")
			c.backUp()
			ct.WithDelay(c.Cluster).Send(ct.DelayedBy(time.Hour, "waiting"))
			c.send("t", "second")
			c.duringUpload("t", func() {
				c.send("t", "third")
				c.Await("the original is deleted", func() bool {
					ct.DeleteRecords(t, c.Cluster, "t", 0, 4)
					return c.Node(1).EarliestOffset("t", 0) == 4
				})
			})
			c.deleteTopic("t")
			c.restore(tiers.Command{Topic: "t"})
			ct.WithDelay(c.Cluster).WantWaiting("waiting")
		})
	}
}

func TestABackupHasAWaitingMessageAlthoughADeletionOvertakesEveryUpload_Long(t *testing.T) {
	// Not parallel: one wait covers the writing of 300 MB, which can time out beside other clusters.
	c := startOn(t, newStore(t), ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, "queue.features", "delay")
	ct.WithDelay(c.Cluster).Send(ct.DelayedBy(time.Hour, "waiting"))
	client := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	paused := func() bool { return c.Node(1).Logged("pausing the deletion") }
	overtake := func() {
		if paused() {
			ct.DeleteRecords(t, c.Cluster, "t", 0, -1)
			return
		}
		var records []*kgo.Record
		for range 80 { // more than one object
			records = append(records, &kgo.Record{Topic: "t", Value: make([]byte, 900_000)})
		}
		ct.Must(t, client.ProduceSync(t.Context(), records...).FirstErr())
		ct.DeleteRecords(t, c.Cluster, "t", 0, records[0].Offset) // which copies the message behind them
	}
	overtake()
	c.duringEveryUpload("t", overtake)
	if !paused() {
		t.Error("the deletions have not kept overtaking the uploads")
	}
	c.Await("deletions go on", func() bool {
		before := c.Node(1).EarliestOffset("t", 0)
		c.send("t", "next")
		ct.DeleteRecords(t, c.Cluster, "t", 0, -1)
		return c.Node(1).EarliestOffset("t", 0) > before
	})
	c.deleteTopic("t")
	c.restore(tiers.Command{Topic: "t"})
	ct.WithDelay(c.Cluster).WantWaiting("waiting")
}

func TestStatesThatNoClientCouldCreateAtOnceAreRestored(t *testing.T) {
	old := startTiered(t, ct.Options{Single: true})
	old.CreateQueue(queues.DefaultSettings())
	old.deleteTopic("dlq.t")
	for _, topic := range []string{"closed", "gone", "excluded"} {
		old.CreateTopic(topic, ct.OnFirst)
		old.send(topic, "a")
		ct.Must(t, ct.CreateView(t.Context(), old.Client(), topic+"-view", topic, "region = 'eu'"))
	}
	ct.Must(t, ct.SetConfigs(t.Context(), old.Client(), "closed", "max.message.bytes", "0"))
	old.duringUpload("gone", func() {
		old.deleteTopic("gone-view")
		old.deleteTopic("gone")
	})

	c := startOn(t, old.store, ct.Options{Single: true})
	c.backUp() // which the restore must not choose
	c.wantRefusal(tiers.Command{Verb: tiers.Restore, DryRun: true, Configs: map[string]string{"view.filter": "x = 1"}}, "--exclude")
	var names []string
	for _, topic := range c.restore(tiers.Command{Exclude: []string{"ex*d", "__*"}}).Topics {
		names = append(names, topic.Name)
	}
	ct.WantValues(t, "the topics", slices.Sorted(slices.Values(names)), []string{"closed", "closed-view", "t"})
	ct.WantValues(t, "the closed topic", c.CommittedValues("closed", 0), []string{"a"})
}

func TestARestoreAsksWhichOfTwoTopicsWithOneNameIsMeant(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst)
	values := c.send("t", "a", "b")
	original := c.backUp()
	c.deleteTopic("t")
	c.CreateTopic("t", ct.OnFirst)
	c.backUp()
	c.wantRefusal(tiers.Command{Verb: tiers.Restore, Topic: "t", As: "copy"}, "backup 1 an earlier one with 2")
	c.restore(tiers.Command{Topic: "t", As: "copy", Selection: tiers.Selection{Number: original.Number}})
	ct.WantValues(t, "the copy", c.CommittedValues("copy", 0), values)
}

func TestAFullBackupLacksWhatCompactionHasRemoved(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true, Props: ct.FrequentCleaning})
	c.CreateTopic("t", ct.OnFirst, ct.EagerlyCompacted...)
	c.send("t", "secret")
	c.backUp()
	c.send("t", "something else")
	c.backUp()
	c.FillSegment()
	c.AwaitCompacted("secret")
	c.awaitBackup(c.command(tiers.Command{Verb: tiers.Begin, Full: true}).Begun)
	c.restore(tiers.Command{Topic: "t", As: "copy", Configs: map[string]string{"cleanup.policy": "delete"}})
	ct.WantValues(t, "the copy", c.SmallValues("copy"), []string{"something else"})
}

func TestARestoreKeepsTheOffsetsOfViewsAndTheDefaultsOfTheOldCluster(t *testing.T) {
	old := startTiered(t, ct.Options{Single: true, Props: map[string]string{"log.roll.hours": "5"}})
	old.CreateTopic("t", ct.OnFirst)
	ct.Must(t, ct.CreateView(t.Context(), old.Client(), "view", "t", "region IS NULL"))
	values := old.send("t", "a", "b")
	var offsets kadm.Offsets
	offsets.AddOffset("view", 0, 1, -1)
	ct.Must(t, kadm.NewClient(old.Client()).CommitAllOffsets(t.Context(), "g", offsets))
	old.backUp()

	c := startOn(t, old.store, ct.Options{Single: true, Props: map[string]string{"log.retention.hours": "1"}})
	c.restore(tiers.Command{})
	ct.WantValues(t, "the group", consume(t, c.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("view")), 1), values[1:])
	configs, err := kadm.NewClient(c.Client()).DescribeTopicConfigs(t.Context(), "t")
	ct.Must(t, err)
	want := map[string]string{"retention.ms": "604800000", "segment.ms": "18000000"}
	for _, x := range configs[0].Configs {
		if want[x.Key] != "" && x.MaybeValue() != want[x.Key] {
			t.Errorf("%s is %s, want %s", x.Key, x.MaybeValue(), want[x.Key])
		}
	}
}

func TestABackupWaitsForTheMarkersOfACommittedTransaction(t *testing.T) {
	c := startTiered(t, ct.Options{})
	c.CreateTopic("debit", ct.OnAll)
	c.CreateTopic("credit", [][]int32{{1, 3}}, "min.insync.replicas", "2")
	txn := c.Client(ct.LongTransactions...)
	ct.Transact(t, txn, "debit", "debit", 1)
	credit := ct.SendValues(t, txn, "credit", 0, "credit", 1)
	c.Stop(c.Node(3))
	c.AwaitISR("credit", 0, 1)
	ct.EndTransaction(t, txn, kgo.TryCommit)
	number := c.command(tiers.Command{Verb: tiers.Begin}).Begun
	c.awaitProblem("waits for a partition")
	c.Start(c.Node(3))
	c.awaitBackup(number)
	c.restore(tiers.Command{Topic: "credit", As: "copy"})
	ct.WantValues(t, "the copy", c.CommittedValues("copy", 0), credit)
}

func TestTurningTieringOnDuringABackupLosesNoRecordOfIt(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("first", ct.OnFirst, "retention.consumed.groups", "g") // it is uploaded before the others
	c.CreateTopic("t", ct.OnFirst, "remote.storage.enable", "false", "remote.log.delete.on.disable", "true")
	c.send("first", "a")
	values := c.send("t", "b")
	c.duringUpload("first", func() {
		ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", hardlyLocal...))
		c.awaitOnlyRemote("t")
	})
	c.restore(tiers.Command{Topic: "t", As: "copy", Configs: map[string]string{"remote.storage.enable": "false"}})
	c.Await("the copy has objects of its own", func() bool { return c.tierStatus().Borrowing == 0 })
	ct.WantValues(t, "the copy", c.CommittedValues("copy", 0), values)
}
