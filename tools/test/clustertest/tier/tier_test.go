package tier

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/tier/store"
	"millrace/broker/feature/tier/store/storetest"
	"millrace/broker/feature/tier/tiers"
	"millrace/net/runtest"
	"millrace/segment/batch"
	ct "millrace/tools/test/clustertest"
)

func specialOffset(n *ct.Node, timestamp int64) int64 {
	req := ct.ListOffsetsRequest("t", timestamp)
	req.Version = 11
	p := n.Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	ct.WantCode(n.Cluster().T(), "ListOffsets", p.ErrorCode, nil)
	return p.Offset
}

func TestATieredTopicIsReadAndSearchedAcrossTheSeamAndLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"s3", "file"} {
		runtest.Variant(t, kind == "s3", kind, func(t *testing.T) {
			t.Parallel()
			s := newStore(t)
			if kind == "file" {
				var err error
				s.URL = "file://" + t.TempDir()
				s.Direct, err = store.Open(s.URL)
				ct.Must(t, err)
			}
			c := startOn(t, s, ct.Options{})
			c.CreateTopic("t", ct.OnAll, "segment.bytes", "2097152")
			values := c.send("t", bulkyValues("a", 40)...)
			future := time.Now().Add(time.Minute).Truncate(time.Millisecond)
			ct.Must(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("newest"), Timestamp: future}).FirstErr())
			values = slices.Concat(values, []string{"newest"}, c.send("t", bulkyValues("b", 40)...))
			ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", hardlyLocal...))
			c.awaitOnlyRemote("t")
			ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "local.retention.ms", "", "remote.copy.lag.ms", "3600000"))
			values = append(values, c.send("t", "local")...)

			ct.WantValues(t, "all records", c.readFrom(t, "t", 0, len(values)), values)
			ct.WantValues(t, "those from the middle of a batch", c.readFrom(t, "t", 61, len(values)-61), values[61:])
			leader := c.AwaitISR("t", 0, 1, 2, 3)
			for timestamp, want := range map[int64]int64{-2: 0, -4: 81, -5: 80, -6: 81, -3: 40, 0: 0, future.UnixMilli(): 40, future.UnixMilli() + 1: -1} {
				if got := specialOffset(leader, timestamp); got != want {
					t.Errorf("the offset for %d is %d, want %d", timestamp, got, want)
				}
			}

			before := len(c.objects(".log."))
			ct.DeleteRecords(t, c.Cluster, "t", 0, 70)
			c.Crash(c.Nodes...)
			c.Start(c.Nodes...)
			ct.WantValues(t, "the rest", c.readFrom(t, "t", 70, len(values)-70), values[70:])
			ct.WantCode(t, "a deleted offset", c.AwaitISR("t", 0, 1, 2, 3).Fetch(ct.FetchRequest("t", 69)).ErrorCode, kerr.OffsetOutOfRange)
			c.Await("the deleted objects are gone", func() bool { return len(c.objects(".log.")) < before })
			c.deleteTopic("t")
			c.awaitNoObjects()
		})
	}
}

func TestATieredTopicIsReadAndSearchedAcrossTheSeamAndLeavesNothingBehind_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	TestATieredTopicIsReadAndSearchedAcrossTheSeamAndLeavesNothingBehind(t)
}

func TestRetentionCountsEachOffsetOnceAndEmptiesTheStore(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, tiered("segment.bytes", "1048576", "local.retention.ms", "3600000", "retention.bytes", "6000000",
		"remote.copy.lag.ms", "1")...)
	values := c.send("t", bulkyValues("a", 100)...)
	p := c.awaitPartition("t", "is cut to its size", func(p tiers.Partition) bool { return p.TieredEnd == 100 && p.RemoteBytes < 8_200_000 })
	if p.LogStart > 41 || p.LocalStart != p.LogStart && p.LocalStart > 41 {
		t.Errorf("retention has kept too little: %+v", p)
	}
	ct.WantValues(t, "the last records", c.readFrom(t, "t", 41, 59), values[41:])
	ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "retention.ms", "1", "local.retention.ms", "1"))
	c.awaitNoObjects()
	if start := c.Node(1).EarliestOffset("t", 0); start != 100 {
		t.Errorf("the log starts at %d", start)
	}
}

func TestNoAbortedRecordIsDeliveredFromAnyOffset(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{})
	c.CreateTopic("t", [][]int32{{1, 2}}, tiered("segment.bytes", "1048576")...)
	var producers []*kgo.Client
	open := map[*kgo.Client][]*kgo.Record{}
	var committed []*kgo.Record
	end := func(p *kgo.Client, commit bool) {
		ct.EndTransaction(t, p, kgo.TransactionEndTry(commit))
		if commit {
			committed = append(committed, open[p]...)
		}
		delete(open, p)
	}
	for i := range 3 {
		producers = append(producers, c.Client(kgo.TransactionalID(fmt.Sprint("p", i)), kgo.TransactionTimeout(5*time.Minute)))
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 45 {
		p := producers[random.IntN(len(producers))]
		if open[p] == nil {
			ct.Must(t, p.BeginTransaction())
		}
		r := &kgo.Record{Topic: "t", Value: fmt.Append(nil, i, "-", randomText(300_000))}
		ct.Must(t, p.ProduceSync(t.Context(), r).FirstErr())
		open[p] = append(open[p], r)
		if random.IntN(4) == 0 {
			end(p, random.IntN(2) == 0)
		}
		if i == 30 { // the transactions of the later records then span the seam, on a replica that has only what follows it
			c.awaitPartition("t", "has tiered records", func(p tiers.Partition) bool { return p.LocalStart > 10 })
			ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "local.retention.ms", "", "remote.log.copy.disable", "true"))
			c.moveTo("t", 3)
		}
	}
	for p := range open {
		end(p, false)
	}
	last := &kgo.Record{Topic: "t", Value: []byte("last")}
	ct.Must(t, c.Client().ProduceSync(t.Context(), last).FirstErr())
	slices.SortFunc(committed, func(a, b *kgo.Record) int { return int(a.Offset - b.Offset) })
	committed = append(committed, last)
	for offset := int64(0); offset < last.Offset; offset += int64(runtest.Size(t, 12, 1)) {
		var want []string
		for _, r := range committed {
			if r.Offset >= offset {
				want = append(want, string(r.Value))
			}
		}
		ct.WantValues(t, fmt.Sprint("from offset ", offset), c.readFrom(t, "t", offset, len(want)), want)
	}
}

func TestNoAbortedRecordIsDeliveredFromAnyOffset_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	TestNoAbortedRecordIsDeliveredFromAnyOffset(t)
}

// moveTo reassigns partition 0, and waits until that is done.
func (c tierCluster) moveTo(topic string, replicas ...int32) *ct.Node {
	c.T().Helper()
	results, err := kadm.NewClient(c.Client()).AlterPartitionAssignments(c.T().Context(),
		kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}})
	ct.Must(c.T(), errors.Join(err, results.Error()))
	return c.AwaitISR(topic, 0, replicas...)
}

func TestANewReplicaCopiesOnlyTheTailAndRecognizesARetry(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{})
	c.CreateTopic("t", ct.OnFirst, tiered("local.retention.ms", "-2", "remote.copy.lag.ms", "1")...)
	values := c.send("t", bulkyValues("a", 30)...)
	w := batch.NewBuilder()
	w.ProducerID, w.ProducerEpoch, w.BaseSequence = 77, 0, 0
	w.Add(time.Now().UnixMilli(), nil, []byte("once"))
	built, err := w.Build(nil)
	ct.Must(t, err)
	retry := func(n *ct.Node) {
		t.Helper()
		req := ct.ProduceRequest("t", ct.AcksAll, ct.Timeout, "v")
		req.Topics[0].Partitions[0].Records = built
		var p kmsg.ProduceResponseTopicPartition
		c.Await("the node has taken the role that the metadata gives it", func() bool {
			p = n.Do(req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			return p.ErrorCode != kerr.NotLeaderForPartition.Code
		})
		if p.ErrorCode != 0 || p.BaseOffset != 30 {
			t.Fatalf("the batch has the offset %d, and the error %d", p.BaseOffset, p.ErrorCode)
		}
	}
	retry(c.Node(1))
	c.awaitPartition("t", "is uploaded", func(p tiers.Partition) bool { return p.TieredEnd == 31 })
	c.store.SetFaults(func(storetest.Request) storetest.Fault { return storetest.Hang }) // a move does not need it
	retry(c.moveTo("t", 2))
	c.Crash(c.Node(2))
	c.Start(c.Node(2))
	retry(c.AwaitISR("t", 0, 2))
	c.store.SetFaults(nil)
	if p := c.awaitPartition("t", "has a leader", func(tiers.Partition) bool { return true }); p.LocalBytes > 1000 || p.LogStart != 0 {
		t.Errorf("the new replica has %+v", p)
	}
	ct.WantValues(t, "the records", c.CommittedValues("t", 0), values, []string{"once"})
}

func TestAnUncleanLeaderContinuesAfterTheTieredRecords(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{Controllers: 1})
	c.CreateTopic("t", ct.OnAll, tiered("unclean.leader.election.enable", "true", "local.retention.ms", "-2", "remote.copy.lag.ms", "1")...)
	values := c.send("t", "a", "b")
	c.Stop(c.Node(2))
	values = append(values, c.send("t", "c", "d")...)
	c.awaitPartition("t", "is uploaded", func(p tiers.Partition) bool { return p.TieredEnd == 4 })
	c.Crash(c.Node(1), c.Node(3))
	c.Start(c.Node(2))
	c.AwaitLeader("t", 2)
	c.Start(c.Node(1), c.Node(3))
	c.AwaitISR("t", 0, 1, 2, 3)
	values = append(values, c.send("t", "e")...)
	ct.WantValues(t, "the records", c.CommittedValues("t", 0), values)
}

func TestAStoreThatHangsDelaysNothingLocalAndLosesNothing(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, hardlyLocal...)
	c.CreateTopic("local", ct.OnFirst)
	values := c.send("t", "a", "b")
	c.awaitOnlyRemote("t")
	c.store.SetFaults(func(storetest.Request) storetest.Fault { return storetest.Hang })
	c.Stop(c.Nodes...)
	c.Start(c.Nodes...)
	values = append(values, c.send("t", "c")...)
	consumer := c.Client(kgo.ConsumeTopics("t", "local"), kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()))
	for _, v := range []string{"x", "y", "z"} {
		ct.WantValues(t, "a local record", consume(t, consumer, len(c.send("local", v))), []string{v})
	}
	ct.WantValues(t, "the tail", c.readFrom(t, "t", 2, 1), values[2:])
	c.store.SetFaults(func(storetest.Request) storetest.Fault { return storetest.Fail })
	c.Await("the failure is reported", func() bool { return strings.Contains(c.tierStatus().Nodes[0].Problem, "SlowDown") })
	if p := c.awaitPartition("t", "lags", func(p tiers.Partition) bool { return p.LagMs > 0 }); p.LocalStart > 2 {
		t.Errorf("a record was deleted before its upload: %+v", p)
	}
	c.store.SetFaults(nil)
	ct.WantValues(t, "the tiered records", consume(t, consumer, 3), values)
	c.awaitOnlyRemote("t")
}

func TestALostObjectConcernsOnlyItsOwnOffsets_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, hardlyLocal...)
	for _, v := range []string{"missing", "corrupt", "intact"} {
		c.send("t", v)
		c.awaitOnlyRemote("t")
	}
	objects, manifests := c.objects(".log."), c.objects(".manifest.")
	slices.Sort(objects)
	data, err := c.store.Direct.Get(t.Context(), objects[1], 0, 0)
	ct.Must(t, err)
	data[7]++ // the base offset, which the batch's CRC does not cover
	ct.Must(t, errors.Join(c.store.Direct.Delete(t.Context(), objects[0]), c.store.Direct.Put(t.Context(), objects[1], data),
		c.store.Direct.Delete(t.Context(), slices.Max(manifests))))
	c.Stop(c.Nodes...)
	c.Start(c.Nodes...)
	for offset := range int64(2) {
		c.Await("the fetch fails", func() bool {
			return c.Node(1).Fetch(ct.FetchRequest("t", offset)).ErrorCode == kerr.KafkaStorageError.Code
		})
	}
	c.send("t", "later")
	c.awaitOnlyRemote("t")
	ct.WantValues(t, "the others", c.readFrom(t, "t", 2, 2), []string{"intact", "later"})
}

func TestTurningTheTierOffMustBeAskedToDeleteItsRecords(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{Single: true, Props: map[string]string{"log.remote.storage.enable": "true", "log.local.retention.ms": "1"}})
	c.CreateTopic("t", ct.OnFirst)
	c.CreateTopic("compacted", ct.OnFirst, "cleanup.policy", "compact")
	c.send("t", "a", "b")
	c.awaitOnlyRemote("t")
	for _, configs := range [][]string{{"remote.storage.enable", "false"}, {"cleanup.policy", "compact"}} {
		if err := ct.SetConfigs(t.Context(), c.Client(), "t", configs...); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("%s gives %v", configs, err)
		}
	}
	for name, value := range map[string]string{"log.remote.storage.enable": "false", "log.cleanup.policy": "compact"} {
		results, err := kadm.NewClient(c.Client()).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}})
		if err != nil || !errors.Is(results[0].Err, kerr.InvalidConfig) {
			t.Errorf("%s gives %v, %v", name, results, err)
		}
	}
	ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "remote.log.copy.disable", "true"))
	c.send("t", "c")
	ct.WantValues(t, "a read-only tier", c.CommittedValues("t", 0), []string{"a", "b", "c"})
	ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "remote.storage.enable", "false", "remote.log.delete.on.disable", "true"))
	c.awaitNoObjects()
	ct.WantValues(t, "the local records", c.CommittedValues("t", 0), []string{"c"})
	ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "remote.storage.enable", "true", "remote.log.copy.disable", ""))
	c.awaitOnlyRemote("t")
	ct.WantValues(t, "the records afterwards", c.CommittedValues("t", 0), []string{"c"})
}

func TestTieringNeedsAStore(t *testing.T) {
	t.Parallel()
	c := ct.Start(t, ct.Options{Single: true})
	result, _ := kadm.NewClient(c.Client()).CreateTopic(t.Context(), 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "t")
	if !strings.Contains(result.ErrMessage, "remote.storage.url") {
		t.Errorf("got %q", result.ErrMessage)
	}
}

func TestNothingIsUploadedToADirectoryThatIsNotShared_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	c := newOn(t, newStore(t), ct.Options{})
	for _, n := range c.Nodes {
		n.Props["remote.storage.url"] = "file://" + t.TempDir()
	}
	c.Start(c.Nodes...)
	c.CreateTopic("t", ct.OnAll, hardlyLocal...)
	c.send("t", "a")
	c.Await("the cause is reported", func() bool { return strings.Contains(c.tierStatus().Nodes[1].Problem, "the same place") })
	if s := c.tierStatus(); s.Objects > 0 {
		t.Fatalf("the status is %+v", s)
	}
	c.Stop(c.Nodes...)
	for _, n := range c.Nodes {
		n.Props["remote.storage.url"] = c.store.URL
	}
	c.Start(c.Nodes...)
	c.awaitOnlyRemote("t")
}

// A broker counts as confirmed if it sees the owner object, so two stores must never have the same one.
func TestABrokerThatTakesOverDoesNotCopyTheOwnerObjectToItsOwnDirectory_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	c := newOn(t, newStore(t), ct.Options{})
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	for i, n := range c.Nodes {
		n.Props["remote.storage.url"] = "file://" + dirs[i]
	}
	owners := func(dir string) []string {
		names, err := fs.Glob(os.DirFS(dir), "*/owner/0*")
		ct.Must(t, err)
		return names
	}
	c.Start(c.Nodes...)
	c.Await("node 1 has written an owner object", func() bool { return len(owners(dirs[0])) > 0 })
	c.Await("node 2 lacks it", func() bool { return strings.Contains(c.tierStatus().Nodes[1].Problem, "the same place") })
	before := owners(dirs[1])
	c.Stop(c.Node(1))
	first := owners(dirs[0])
	c.Await("node 2 has taken over", func() bool {
		second := owners(dirs[1])
		if slices.ContainsFunc(second, func(name string) bool { return slices.Contains(first, name) }) {
			t.Fatalf("node 1 has the owner objects %v, and node 2 has %v", first, second)
		}
		return len(second) > 1 && !slices.Equal(second, before)
	})
}

func TestACopyOfTheDisksCannotHarmTheOriginal(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, hardlyLocal...)
	values := c.send("t", "a")
	c.awaitOnlyRemote("t")
	clone := newOn(t, c.store, ct.Options{Single: true})
	c.Stop(c.Nodes...)
	ct.Must(t, errors.Join(os.RemoveAll(clone.Node(1).Dirs[0]), os.CopyFS(clone.Node(1).Dirs[0], os.DirFS(c.Node(1).Dirs[0]))))
	owners := func() []string { return c.objects("/owner/") }
	names, err := storetest.Names(t.Context(), c.store.Direct, "")
	ct.Must(t, err)
	c.Start(c.Nodes...)
	c.Await("the owner is renewed", func() bool { return !slices.Contains(names, slices.Max(owners())) })
	clone.Start(clone.Nodes...)
	clone.deleteTopic("t")
	clone.Await("the copy knows what it is", func() bool { return strings.Contains(clone.tierStatus().Nodes[0].Problem, "another copy") })
	values = append(values, c.send("t", "b")...)
	c.awaitOnlyRemote("t")
	ct.WantValues(t, "the original", c.CommittedValues("t", 0), values)
}

func TestARotatedKeyReplacesTheOldOneInAllObjects_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	file, first, second := filepath.Join(t.TempDir(), "keys"), strings.Repeat("A", 43)+"=\n", strings.Repeat("Q", 43)+"=\n"
	setKeys := func(text string) {
		ct.Must(t, errors.Join(os.WriteFile(file+".new", []byte(text), 0o600), os.Rename(file+".new", file)))
	}
	setKeys(first)
	c := startOn(t, newStore(t), ct.Options{Single: true, Props: map[string]string{"remote.storage.key.file": file}})
	c.CreateTopic("t", ct.OnFirst, hardlyLocal...)
	c.Node(1).Produce("t", "a secret")
	values := append([]string{"a secret"}, c.send("t", bulkyValues("b", 30)...)...)
	c.awaitOnlyRemote("t")
	for _, name := range c.objects("/topics/") {
		if data, _ := c.store.Direct.Get(t.Context(), name, 0, 0); strings.Contains(string(data), "a secret") || strings.Contains(string(data), "objects") {
			t.Errorf("%s is not encrypted", name)
		}
	}
	old := c.tierStatus().Key
	setKeys(second + first)
	c.Await("no object has the old key", func() bool { return len(c.objects(old)) == 0 })
	c.Stop(c.Nodes...)
	setKeys(second)
	c.Start(c.Nodes...)
	ct.WantValues(t, "the records", c.CommittedValues("t", 0), values)
}

func TestAFullDiskDeletesTieredRecordsEarly(t *testing.T) {
	runtest.SkipUnlessLong(t)
	c := startTiered(t, ct.Options{Single: true})
	c.CreateTopic("t", ct.OnFirst, tiered("local.retention.ms", "-2", "remote.copy.lag.ms", "1", "segment.bytes", "1048576")...)
	values := c.send("t", bulkyValues("a", 40)...)
	c.awaitPartition("t", "is uploaded", func(p tiers.Partition) bool { return p.TieredEnd == 40 })
	n := c.Node(1)
	n.Disks[0].Full.Store(true)
	c.Await("a write is refused", func() bool { return n.TryProduce("t", ct.AcksAll, time.Second, bulkyValues("b", 9)...) != 0 })
	c.awaitPartition("t", "has freed space", func(p tiers.Partition) bool { return p.LocalStart >= 30 })
	ct.WantValues(t, "the records", c.readFrom(t, "t", 0, 40), values)
}
