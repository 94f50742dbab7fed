//go:build long

package tier

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/tier/store"
	"millrace/broker/feature/tier/store/storetest"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/tiering"
	ct "millrace/tools/test/clustertest"
)

func (c tierCluster) problemsOfNewestBackup() []string {
	c.T().Helper()
	return c.command(tiers.Command{Verb: tiers.Verify, Deep: true}).Problems
}

func (c tierCluster) awaitProblem(part string) {
	c.T().Helper()
	c.Await("the status says "+part, func() bool { return strings.Contains(strings.Join(tiering.Problems(c.tierStatus()), " "), part) })
}

func TestALostObjectIsLeftOutOfARestoreAndUploadedAgainForTheNextBackup(t *testing.T) {
	t.Parallel()
	for name, configs := range map[string][]string{"plain": nil, "tiered": {"remote.storage.enable", "true"}} {
		t.Run(name, func(t *testing.T) {
			c := startTiered(t, ct.Options{Single: true})
			c.CreateTopic("t", ct.OnFirst, configs...)
			values := []string{"first", "lost", "last"}
			for _, v := range values {
				c.send("t", v)
				c.backUp()
			}
			ct.Must(t, c.store.Direct.Delete(t.Context(), slices.Sorted(slices.Values(c.objects(".log.")))[1]))
			c.command(tiers.Command{Verb: tiers.Restore, Topic: "t", As: "partial"})
			if name == "plain" {
				c.awaitProblem("--skip-lost")
				c.command(tiers.Command{Verb: tiers.SkipLost})
			} else {
				c.Await("the object is reported", func() bool { return strings.Contains(c.tierStatus().Nodes[0].Uncopied, "offsets 1 to 1") })
				if c.tierStatus().Borrowing != 1 {
					t.Error("the copy has given up its backup, although the object may be put back there")
				}
			}
			c.Await("the partition is restored", func() bool { return c.tierStatus().Restoring == 0 })
			ct.WantValues(t, "the records before", c.readFrom(t, "partial", 0, 1), values[:1])
			ct.WantValues(t, "the records after", c.readFrom(t, "partial", 2, 1), values[2:])
			c.deleteTopic("partial")

			if problems := c.problemsOfNewestBackup(); len(problems) != 1 || !strings.Contains(problems[0], "offsets 1 to 1") {
				t.Errorf("the verification finds %q", problems)
			}
			c.backUp()
			c.restore(tiers.Command{Topic: "t", As: "whole"})
			ct.WantValues(t, "the next backup", c.CommittedValues("whole", 0), values)
		})
	}
}

func TestAClusterThatHasLostItsStoreUploadsWhatItStillHas(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("plain", ct.OnFirst)
	c.CreateTopic("local", ct.OnFirst, "remote.storage.enable", "true")
	c.CreateTopic("t", ct.OnFirst, hardlyLocal...)
	want := map[string][]string{"plain": c.send("plain", "a"), "local": c.send("local", "b")}
	c.send("t", "lost")
	c.awaitOnlyRemote("t")
	c.backUp()
	_, err := store.DeleteTree(t.Context(), c.store.Direct, "")
	ct.Must(t, err)

	c.command(tiers.Command{Verb: tiers.Claim})
	if s := c.tierStatus(); len(s.Backups) > 0 {
		t.Errorf("the cluster still lists %+v", s.Backups)
	}
	want["t"] = c.send("t", "kept")
	c.awaitProblem("millrace topic trim t --partition 0 --before 1")
	ct.DeleteRecords(t, c.Cluster, "t", 0, 1)
	c.backUp()
	for topic, values := range want {
		c.restore(tiers.Command{Topic: topic, As: topic + "-copy"})
		ct.WantValues(t, topic, c.CommittedValues(topic+"-copy", 0), values)
	}
}

func TestLocalRetentionKeepsTheLastCopyOfRecordsThatTheStoreHasLost(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, "remote.storage.enable", "true", "remote.copy.lag.ms", "1000")
	c.CreateTopic("control", ct.OnFirst)
	values := c.send("t", "a")
	c.send("control", "b")
	c.awaitPartition("t", "is uploaded", func(p tiers.Partition) bool { return p.TieredEnd == 1 })
	c.Stop(c.Nodes...)
	_, err := store.DeleteTree(t.Context(), c.store.Direct, "")
	ct.Must(t, err)
	c.Start(c.Nodes...)
	ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "local.retention.ms", "1"))
	ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "control", "retention.ms", "1"))
	c.Await("retention has run", func() bool { return c.Node(1).EarliestOffset("control", 0) == 1 })
	ct.WantValues(t, "the records", c.readFrom(t, "t", 0, 1), values)
}

func TestTieredRecordsAreNotGivenUpWhileTheirManifestIsAway(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, "remote.storage.enable", "true", "remote.copy.lag.ms", "1000")
	c.send("t", "a")
	c.awaitPartition("t", "is uploaded", func(p tiers.Partition) bool { return p.TieredEnd == 1 })
	for _, name := range slices.Concat(c.objects(".manifest."), c.objects(".spare.")) {
		ct.Must(t, c.store.Direct.Delete(t.Context(), name))
	}
	c.send("t", "b")
	c.awaitProblem("put it back")
	c.awaitPartition("t", "keeps its tiered records", func(p tiers.Partition) bool { return p.TieredEnd == 1 })
}

func TestAKeyThatHasReplacedTheClustersIsAdoptedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "keys")
	ct.Must(t, os.WriteFile(file, []byte(strings.Repeat("A", 43)+"="), 0o600))
	c := startOn(t, newStore(t), ct.Options{Single: true, Props: map[string]string{"remote.storage.key.file": file}})
	c.CreateTopic("t", ct.OnFirst)
	values := c.send("t", "a")
	c.backUp()
	c.Stop(c.Nodes...)
	ct.Must(t, os.WriteFile(file, []byte(strings.Repeat("Q", 43)+"="), 0o600))
	c.Start(c.Nodes...)
	c.wantRefusal(tiers.Command{Verb: tiers.Begin}, "lacks the key")
	c.command(tiers.Command{Verb: tiers.Claim})
	c.backUp()
	c.restore(tiers.Command{Topic: "t", As: "copy"})
	ct.WantValues(t, "the copy", c.CommittedValues("copy", 0), values)
}

func TestNoRecordIsTieredToTheMountPointOfAStoreThatIsAway(t *testing.T) {
	t.Parallel()
	s, root := newStore(t), filepath.Join(t.TempDir(), "store")
	ct.Must(t, os.Mkdir(root, 0o750))
	s.URL = "file://" + root
	c := startOn(t, s, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, hardlyLocal...)
	c.backUp()
	ct.Must(t, errors.Join(os.Rename(root, root+".away"), os.Mkdir(root, 0o750), os.Mkdir(root+"/lost+found", 0o750)))
	values := c.send("t", "a")
	c.Await("the failure is reported", func() bool { return len(tiering.Problems(c.tierStatus())) > 0 })
	ct.Must(t, errors.Join(os.Remove(root+"/lost+found"), os.Remove(root), os.Rename(root+".away", root))) // the mount point must be empty
	c.awaitOnlyRemote("t")
	ct.WantValues(t, "the records", c.CommittedValues("t", 0), values)
}

func TestACopyOfTheDisksThatStartsAtOnceDoesNotTakeTheStoreOver_Long(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, hardlyLocal...)
	values := c.send("t", "a")
	c.awaitOnlyRemote("t")
	clone := newOn(t, c.store, ct.Options{Single: true})
	c.Stop(c.Nodes...)
	ct.Must(t, errors.Join(os.RemoveAll(clone.Node(1).Dirs[0]), os.CopyFS(clone.Node(1).Dirs[0], os.DirFS(c.Node(1).Dirs[0]))))
	clone.Start(clone.Nodes...)
	clone.deleteTopic("t")
	clone.wantRefusal(tiers.Command{Verb: tiers.Begin}, "not a copy")
	c.Start(c.Nodes...)
	clone.awaitProblem("another copy")
	values = append(values, c.send("t", "b")...)
	c.awaitOnlyRemote("t")
	ct.WantValues(t, "the original", c.CommittedValues("t", 0), values)
}

func TestABrokerThatStartsLateAndSupervisesTheStoreIsNotTakenForACopy(t *testing.T) {
	t.Parallel()
	c := newOn(t, newStore(t), ct.Options{Controllers: 1})
	c.Start(c.Node(4), c.Node(2))
	c.Await("the first broker has confirmed the store", func() bool { return c.Node(2).Logged("have confirmed remote storage") })
	c.Start(c.Node(1))
	c.Await("both have confirmed it", func() bool { return c.Node(1).Logged("have confirmed remote storage", "[1 2]") })
}

func TestACorruptBatchOfASingleReplicaDoesNotStopTheBackups(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst)
	c.Node(1).Produce("t", "first", "corrupt", "last")
	c.Stop(c.Nodes...)
	c.Node(1).FlipBit("t", "corrupt")
	c.Start(c.Nodes...)
	c.backUp()
	c.restore(tiers.Command{Topic: "t", As: "copy"})
	ct.WantValues(t, "the copy", c.CommittedValues("copy", 0), []string{"first", "last"})
}

func TestABackupThatCouldNotBeDeletedCanBeRestored(t *testing.T) {
	t.Parallel()
	// Soon after its start, a node lists the pins to finish interrupted deletions, and then again to find abandoned pins.
	// The deletion below must come later, or the node would take it for an interrupted one.
	var listings atomic.Int32
	objects := newStore(t)
	objects.SetFaults(func(r storetest.Request) storetest.Fault {
		if r.Operation == store.List && strings.HasSuffix(r.Name, "/pins/") {
			listings.Add(1)
		}
		return storetest.None
	})
	c := startOn(t, objects, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst)
	c.backUp()
	c.Await("the node has listed the pins twice", func() bool { return listings.Load() >= 2 })
	c.store.SetFaults(func(r storetest.Request) storetest.Fault {
		if r.Operation == store.Put && strings.HasSuffix(r.Name, "-expired") {
			return storetest.LoseAnswer
		}
		return storetest.None
	})
	c.wantRefusal(tiers.Command{Verb: tiers.Delete}, "may or may not")
	c.restore(tiers.Command{Topic: "t", As: "copy"})
}

func TestTheLargestTimestampIsFoundAfterALargerOneWasDeleted(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, hardlyLocal...)
	now := time.Now()
	for _, minutes := range [][]time.Duration{{9, 1, 2}, {3, 5, 4}} {
		for _, m := range minutes {
			ct.Must(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Timestamp: now.Add(m * time.Minute)}).FirstErr())
		}
		c.awaitOnlyRemote("t")
	}
	for _, x := range []struct{ start, want int64 }{{1, 4}, {4, 4}, {5, 5}} {
		ct.DeleteRecords(t, c.Cluster, "t", 0, x.start)
		if got := specialOffset(c.Node(1), -3); got != x.want {
			t.Errorf("from offset %d on, the largest timestamp is at %d, want %d", x.start, got, x.want)
		}
	}
}

func TestASearchOfManyPartitionsAsksTheStoreForAllBeforeItWaits(t *testing.T) {
	const partitions = 10
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", slices.Repeat(ct.OnFirst, partitions), hardlyLocal...)
	req := ct.ListOffsetsRequest("t", 0)
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, partitions)
	for i := range int32(partitions) {
		ct.SendValues(t, c.Client(), "t", i, "a", 1)
		req.Topics[0].Partitions[i].Partition = i
	}
	c.Await("the records are only in the store", func() bool {
		described, err := ct.AskFirst(c.Cluster, tiers.TopicCall, "t", tiers.Query{})
		return err == nil && len(described.Partitions) == partitions && !slices.ContainsFunc(described.Partitions, func(p tiers.Partition) bool { return p.LocalStart == 0 })
	})
	var asked atomic.Int64
	all := make(chan struct{})
	c.store.SetFaults(func(r storetest.Request) storetest.Fault {
		if r.Operation == store.Get && asked.Add(1) == partitions {
			close(all)
		}
		if r.Operation == store.Get {
			select {
			case <-all:
			case <-t.Context().Done():
			}
		}
		return storetest.None
	})
	for _, p := range c.Node(1).Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions {
		if p.ErrorCode != 0 || p.Offset != 0 {
			t.Errorf("partition %d has the offset %d, %v", p.Partition, p.Offset, kerr.ErrorForCode(p.ErrorCode))
		}
	}
}

func TestAFullDiskKeepsTieredRecordsWhileTheStoreCannotConfirmThem(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, tiered("local.retention.ms", "-2", "remote.copy.lag.ms", "1", "segment.bytes", "1048576")...)
	c.send("t", bulkyValues("a", 40)...)
	c.awaitPartition("t", "is uploaded", func(p tiers.Partition) bool { return p.TieredEnd == 40 })
	n := c.Node(1)
	c.Stop(n)
	c.store.SetFaults(func(storetest.Request) storetest.Fault { return storetest.Fail })
	c.Start(n)
	n.Disks[0].Full.Store(true)
	c.Await("a write is refused", func() bool { return n.TryProduce("t", ct.AcksAll, time.Second, bulkyValues("b", 9)...) != 0 })
	fullAt := time.Now()
	c.awaitPartition("t", "has been full for some checks of the disk", func(p tiers.Partition) bool {
		if p.LocalStart > 0 {
			t.Fatalf("the records below offset %d are deleted, although the store may have lost them", p.LocalStart)
		}
		return time.Since(fullAt) > 2500*time.Millisecond
	})
	c.store.SetFaults(nil)
	c.awaitPartition("t", "has freed space", func(p tiers.Partition) bool { return p.LocalStart > 0 })
}

func TestARestoreWaitsForBrokersThatCanCopyItsLargestBatch_Long(t *testing.T) {
	c := startTiered(t, ct.Options{})
	c.CreateTopic("t", ct.OnFirst, "max.message.bytes", "2147483647")
	c.Node(1).Produce("t", strings.Repeat("x", 17<<20))
	c.backUp()
	setSlabs := func(size string) {
		c.Stop(c.Node(3))
		c.Node(3).Props["log.slab.bytes"] = size
		c.Start(c.Node(3))
	}
	setSlabs("16MiB")
	c.command(tiers.Command{Verb: tiers.Restore, Topic: "t", As: "copy"})
	c.awaitProblem("log.slab.bytes of a broker")
	setSlabs("64MiB")
	c.Await("the partition is restored", func() bool { return c.tierStatus().Restoring == 0 })
}
