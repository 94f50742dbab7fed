package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension/tiers"
	"millrace/broker/tier/store"
	"millrace/broker/tier/store/storetest"
)

func TestAClusterIsRestoredFromItsStoreAndThenNeedsTheOldOneNoMore(t *testing.T) {
	old := startTiered(t, Options{Props: map[string]string{"log.retention.ms": "-1", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}})
	old.CreateTopic("t", onAll, "queue.features", "delay")
	old.CreateTopic("tiered", onAll, hardlyLocal...)
	old.CreateTopic("compacted", onAll, "cleanup.policy", "compact")
	old.CreateTopic("empty", onAll)
	must(t, createView(t.Context(), old.Client(), "view", "tiered", "region = 'eu'"))
	want := map[string][]string{"tiered": old.send("tiered", bulkyValues("a", 30)...), "compacted": old.send("compacted", "a", "b")}
	withDelay(old.Cluster).send(delayedBy(time.Hour, "waiting"))
	txn := old.Client(longTransactions...)
	transact(t, txn, "compacted", "aborted", 2)
	endTransaction(t, txn, kgo.TryAbort)
	old.awaitOnlyRemote("tiered")
	want["tiered"] = append(want["tiered"], old.send("tiered", "tail")...)
	var offsets kadm.Offsets
	offsets.AddOffset("tiered", 0, 29, -1)
	admin := kadm.NewClient(old.Client())
	must(t, admin.CommitAllOffsets(t.Context(), "g", offsets))
	_, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "x"}})
	must(t, err)
	old.Node(1).allow("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
	old.backUp()
	old.send("tiered", "too late")
	dir := old.tierStatus().Directory
	old.Crash(old.Nodes...)

	c := startOn(t, old.store, Options{})
	if o := c.command(tiers.Command{Verb: tiers.Verify, Deep: true}); len(o.Problems) > 0 || o.Objects == 0 || o.Next != nil {
		t.Errorf("the verification gives %+v", o)
	}
	if o := c.restore(tiers.Command{}); o.Users != 1 || o.ACLs != 1 {
		t.Errorf("the restore gives %+v", o)
	}
	c.wantRefusal(tiers.Command{Verb: tiers.Restore}, "never overwrites")
	withDelay(c.Cluster).wantWaiting("waiting")
	wantValues(t, "the group", consume(t, c.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("tiered")), 2), want["tiered"][29:])
	configs, err := kadm.NewClient(c.Client()).DescribeTopicConfigs(t.Context(), "empty")
	must(t, err)
	if !slices.ContainsFunc(configs[0].Configs, func(x kadm.Config) bool { return x.Key == "retention.ms" && x.MaybeValue() == "-1" }) {
		t.Error("a topic has lost its retention")
	}
	c.Await("the restored cluster has objects of its own", func() bool {
		pins, err := c.store.Direct.List(t.Context(), dir+"/pins/")
		return err == nil && len(pins) == 0
	})
	_, err = store.DeleteTree(t.Context(), c.store.Direct, dir+"/")
	must(t, err)
	c.Crash(c.Nodes...)
	c.Start(c.Nodes...)
	for _, topic := range []string{"tiered", "compacted", "empty"} {
		want[topic] = append(want[topic], c.send(topic, "new")...)
		wantValues(t, topic, c.committedValues(topic, 0), want[topic])
	}
}

func TestADeletedTopicIsRestoredAtAnEarlierTimeUntilItsBackupsExpire(t *testing.T) {
	c := startTiered(t, Options{Single: true})
	c.CreateTopic("t", onFirst, hardlyLocal...)
	first := c.send("t", "a", "b")
	early := c.backUp()
	second := c.send("t", "c")
	c.backUp()
	deleteRecords(t, c.Cluster, "t", 0, 3)
	c.wantRefusal(tiers.Command{Verb: tiers.Restore, Topic: "t"}, "--as")
	c.deleteTopic("t")
	c.backUp()
	c.restore(tiers.Command{Topic: "t"})
	c.restore(tiers.Command{Topic: "t", As: "early", Selection: tiers.Selection{UntilMs: early.CreatedMs}})
	for topic, want := range map[string][]string{"t": slices.Concat(first, second), "early": first} {
		wantValues(t, topic, c.committedValues(topic, 0), want)
		c.deleteTopic(topic)
	}
	_, err := kadm.NewClient(c.Client()).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "backup.retention.ms", Value: new("0")}, {Name: "backup.interval.ms", Value: new("1000")},
	})
	must(t, err)
	c.awaitNoObjects()
	c.wantRefusal(tiers.Command{Verb: tiers.Restore, Topic: "t"}, "no backup")
}

func TestABackupBehindAnOpenTransactionHasAllThatWasCommitted(t *testing.T) {
	c := startTiered(t, Options{Single: true})
	client := func(id string) *kgo.Client {
		return c.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Minute))
	}
	want := map[string][]string{}
	for topic, configs := range map[string][]string{"plain": nil, "tiered": hardlyLocal} {
		c.CreateTopic(topic, onFirst, configs...)
		committed, aborted, open := client(topic+"-a"), client(topic+"-b"), client(topic+"-c")
		before := transact(t, committed, topic, "before", 2)
		transact(t, aborted, topic, "aborted", 2)
		transact(t, open, topic, "open", 20)
		want[topic] = slices.Concat(before, sendValues(t, committed, topic, 0, "after", 2), c.send(topic, "plain"))
		endTransaction(t, committed, kgo.TryCommit)
		endTransaction(t, aborted, kgo.TryAbort)
	}
	if began, b := time.Now(), c.backUp(); b.RecoveryMs < began.UnixMilli()-1000 {
		t.Errorf("the recovery point is %d ms before the backup began", began.UnixMilli()-b.RecoveryMs)
	}
	if o := c.command(tiers.Command{Verb: tiers.Verify, Deep: true}); len(o.Problems) > 0 {
		t.Errorf("the verification gives %+v", o)
	}
	for topic, values := range want {
		c.restore(tiers.Command{Topic: topic, As: topic + "-copy"})
		next := &kgo.Record{Topic: topic + "-copy", Value: []byte("next")}
		must(t, c.Client().ProduceSync(t.Context(), next).FirstErr())
		if next.Offset < 29 {
			t.Errorf("offset %d of %s is used again, although a group may have passed it", next.Offset, topic)
		}
		wantValues(t, topic, c.committedValues(topic+"-copy", 0), values, []string{"next"})
	}
}

func TestABackupOfACompactedTopicDoesNotBringBackADeletedKey(t *testing.T) {
	c := startTiered(t, Options{Single: true, Props: frequentCleaning})
	c.CreateTopic("t", onFirst, eagerlyCompacted...)
	must(t, setConfigs(t.Context(), c.Client(), "t", "delete.retention.ms", "1"))
	c.Node(1).produce("t", "deleted")
	c.backUp()
	must(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("d")}).FirstErr())
	c.fillSegment()
	c.awaitCompacted("") // the tombstone
	c.backUp()
	c.restore(tiers.Command{Topic: "t", As: "copy"})
	if got := c.smallValues("copy"); slices.Contains(got, "deleted") {
		t.Errorf("the copy has %q", got)
	}
}

func TestADrillDoesNotHarmTheClusterThatItRestoresNorIsHarmedByIt(t *testing.T) {
	old := startTiered(t, Options{Single: true})
	old.CreateTopic("t", onFirst, hardlyLocal...)
	values := old.send("t", "a", "b")
	old.backUp()
	drill := startOn(t, old.store, Options{Single: true})
	own := old.tierStatus().Directory
	old.store.SetFaults(func(r storetest.Request) storetest.Fault { // so that the drill keeps using the objects of the backup
		if r.Operation == store.Put && strings.Contains(r.Name, "/topics/") && !strings.HasPrefix(r.Name, own) {
			return storetest.Fail
		}
		return storetest.None
	})
	drill.restore(tiers.Command{})
	old.deleteTopic("t")
	if o := old.command(tiers.Command{Verb: tiers.Delete}); len(o.Backups) > 0 || len(o.Warnings) != 1 {
		t.Fatalf("the deletion gives %+v", o)
	}
	wantValues(t, "the drill", drill.committedValues("t", 0), values)
	drill.deleteTopic("t")
	old.restore(tiers.Command{Topic: "t"})
	wantValues(t, "the original", old.committedValues("t", 0), values)
	old.deleteTopic("t")
	old.Await("the backup can be deleted", func() bool { return len(old.command(tiers.Command{Verb: tiers.Delete}).Backups) == 1 })
	old.awaitNoObjects()
}

// The power fails at the first request to the store, then at the second one after the restart, and so on until the work is done.
func TestUploadBackupRestoreAndDeletionSurviveACrashAtEachStep(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]storetest.Fault{"before": storetest.Fail, "after": storetest.LoseAnswer} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOn(t, newStore(t), Options{Single: true})
			crashing := func(what string, begin func(), done func() bool) {
				t.Helper()
				for step := int64(1); ; step++ {
					var seen atomic.Int64
					c.store.SetFaults(func(r storetest.Request) storetest.Fault {
						switch {
						case strings.Contains(r.Name, "/owner/") || strings.HasSuffix(r.Name, "/backups/") || strings.Contains(r.Name, "/pins/") || r.Name == "":
						case seen.Add(1) == step:
							return fault
						case seen.Load() > step:
							return storetest.Fail
						}
						return storetest.None
					})
					begin()
					finished := false
					c.Await(fmt.Sprint(what, " reaches step ", step), func() bool { finished = done(); return finished || seen.Load() >= step })
					if finished {
						c.store.SetFaults(nil)
						return
					}
					c.Crash(c.Nodes...)
					c.Start(c.Nodes...)
				}
			}
			c.CreateTopic("t", onFirst, hardlyLocal...)
			c.CreateTopic("plain", onFirst)
			want := map[string][]string{"t": c.send("t", bulkyValues("a", 15)...), "plain": c.send("plain", bulkyValues("b", 15)...)}
			crashing("the upload", func() {}, func() bool { return c.tierStatus().Objects > 0 })
			c.command(tiers.Command{Verb: tiers.Begin})
			crashing("the backup", func() {}, func() bool { return len(c.tierStatus().Backups) > 0 })
			for topic, values := range want {
				copied := topic + "-copy"
				crashing("the restore", func() {
					if c.Node(1).Partition(copied, 0).Leader < 0 {
						_, _ = c.tryCommand(tiers.Command{Verb: tiers.Restore, Topic: topic, As: copied}) // it fails at the first step
					}
				}, func() bool {
					s := c.tierStatus()
					return c.Node(1).Partition(copied, 0).Leader > 0 && s.Restoring+s.Borrowing == 0
				})
				wantValues(t, copied, c.committedValues(copied, 0), values)
				c.deleteTopic(copied)
			}
			c.deleteTopic("t")
			c.Await("the backup is deleted", func() bool { return len(c.command(tiers.Command{Verb: tiers.Delete}).Warnings) == 0 })
			crashing("the deletion", func() {}, func() bool { return len(c.objects("/topics/")) == 0 })
		})
	}
}

func TestARestoreKeepsTheRecordsThatAGroupHasSkippedAfterAnUncleanElection(t *testing.T) {
	old := startTiered(t, Options{Controllers: 1})
	old.CreateTopic("t", [][]int32{{1, 2}}, "retention.consumed.groups", "g", "unclean.leader.election.enable", "true", "min.insync.replicas", "1")
	lossy := truncationCluster{&queueCluster{Cluster: old.Cluster, admin: kadm.NewClient(old.Client())}}
	old.Node(1).produce("t", "finished")
	lossy.commit("g", "t", 1, -1)
	lossy.produceToLose("lost")
	lossy.commit("g", "t", 2, -1)
	lossy.loseLog()
	old.Node(2).produce("t", "skipped", "read")
	old.Await("the group goes back", func() bool { return old.Node(2).Logged("moved a group back", "offset=1") })
	lossy.commit("g", "t", 3, -1)
	lossy.awaitKept(old.Node(2))
	old.backUp()

	c := startOn(t, old.store, Options{Controllers: 1})
	c.restore(tiers.Command{})
	c.Await("the leader keeps the records", func() bool {
		return slices.ContainsFunc(c.Brokers, func(n *Node) bool { return n.Logged("keeping records that a group may have skipped") })
	})
	wantValues(t, "the topic", c.readFrom(t, "t", 1, 2), []string{"skipped", "read"})
}
