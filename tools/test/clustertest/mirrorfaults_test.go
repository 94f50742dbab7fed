package clustertest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension"
	"millrace/broker/extension/mirrors"
	"millrace/segment/batch"
)

// The tests of this file use partition 0 of the topic t.

var (
	frequentCleaning = map[string]string{"log.cleaner.backoff.ms": "50", "log.cleaner.dedupe.buffer.size": "2MiB"}
	longTransactions = []kgo.Opt{kgo.TransactionalID("t"), kgo.TransactionTimeout(10 * time.Minute)}
	eagerlyCompacted = []string{"cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0", "segment.bytes", "1048576"}
)

func (c *Cluster) startCopying(source *Cluster) {
	c.t.Helper()
	c.mirror(mirrors.Command{Verb: mirrors.Create, Settings: source.asSource()})
	c.awaitCopy(source, "t", 0)
}

// pauseCopying returns when the leader appends nothing any more.
func (c *Cluster) pauseCopying() {
	c.t.Helper()
	c.mirror(mirrors.Command{Verb: mirrors.Pause})
	c.awaitMirror("is paused, and has not heard from the source for a while", "t", 0, func(p mirrors.Partition) bool {
		return p.State == mirrors.Paused && p.Progress.LagMs > 0
	})
}

func (c *Cluster) awaitReason(state mirrors.State, part string) {
	c.t.Helper()
	c.awaitMirror(fmt.Sprintf("is %s with %q", state, part), "t", 0, func(p mirrors.Partition) bool {
		return p.State == state && strings.Contains(p.Reason, part)
	})
}

// fillSegment closes the active segment of a topic with eagerlyCompacted. Its records have the key x and no producer.
func (c *Cluster) fillSegment() {
	c.t.Helper()
	value := strings.Repeat("x", 600<<10)
	c.Node(c.Running()[0].Partition("t", 0).Leader).produce("t", value, value)
}

// smallValues returns the committed values without those of fillSegment.
func (c *Cluster) smallValues(topic string) []string {
	c.t.Helper()
	return slices.DeleteFunc(c.committedValues(topic, 0), func(v string) bool { return len(v) > 1000 })
}

func (c *Cluster) awaitCompacted(value string) {
	c.t.Helper()
	for _, n := range c.Running() {
		c.Await(fmt.Sprintf("node %d has removed %s", n.ID, value), func() bool {
			r, err := n.read("t", 0, 0)
			return err == nil && len(r.records) > 0 && !slices.Contains(r.values(), value)
		})
	}
}

// startSourceAt returns a single node whose log has the value "first" at an offset, and nothing before it.
func startSourceAt(t *testing.T, offset int64) *Cluster {
	c := Start(t, Options{Single: true})
	c.CreateTopic("t", onFirst)
	n := c.Node(1)
	n.produce("t", "replaced")
	c.Stop(n)
	dir := filepath.Join(n.Dirs[0], "t-0")
	files, err := filepath.Glob(filepath.Join(dir, "0*"))
	must(t, err)
	for _, file := range files {
		must(t, os.Remove(file))
	}
	b := batch.Batch(produceRequest("t", acksAll, Timeout, "first").Topics[0].Partitions[0].Records)
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(0)
	must(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%020d.log", offset)), b, 0o644))
	c.Start(n)
	n.produce("t", "second")
	deleteRecords(t, c, "t", 0, offset)
	return c
}

func TestACopyWithGapsSurvivesPowerFailuresAndMoves(t *testing.T) {
	t.Parallel()
	for _, first := range []int64{1_000_000, 5 << 32} {
		t.Run(fmt.Sprint("from offset ", first), func(t *testing.T) {
			t.Parallel()
			old, c := startSourceAt(t, first), New(t, Options{})
			twoDirs := c.Node(2)
			twoDirs.Dirs = append(twoDirs.Dirs, twoDirs.Dirs[0]+"b")
			c.Start(c.Nodes...)
			// The power fails before the log start offset has followed, if the machine is fast enough, and again afterwards.
			failPowerAt := func(end, start int64) {
				c.awaitMirror("has the records", "t", 0, func(p mirrors.Partition) bool { return p.Offset == end })
				for range 2 {
					c.Crash(c.Nodes...)
					c.Start(c.Nodes...)
					c.awaitCopy(old, "t", 0)
					c.awaitIdentical("t", 0, start)
				}
			}
			settings := old.asSource()
			settings.SkipDeleted = true
			c.mirror(mirrors.Command{Verb: mirrors.Create, Settings: settings})
			failPowerAt(first+2, first)

			c.pauseCopying()
			sendValues(t, old.Client(), "t", 0, "deleted", 100)
			start := first + 102
			deleteRecords(t, old, "t", 0, start)
			old.Node(1).produce("t", "kept")
			c.mirror(mirrors.Command{Verb: mirrors.Resume})
			failPowerAt(start+1, start)

			c.reassign("t", 0, 1, 2)
			c.Node(3).awaitDirectory(0, "t-0", false)
			c.reassign("t", 0, 3, 1, 2)
			to := 0
			if _, err := os.Stat(filepath.Join(twoDirs.Dirs[0], "t-0")); err == nil {
				to = 1
			}
			moved := twoDirs.Do(&kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
				{Dir: twoDirs.Dirs[to], Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}},
			}}).(*kmsg.AlterReplicaLogDirsResponse)
			wantCode(t, "AlterReplicaLogDirs", moved.Topics[0].Partitions[0].ErrorCode, nil)
			twoDirs.awaitDirectory(to, "t-0", true)
			c.awaitReassignments()
			old.Node(1).produce("t", "later")
			failPowerAt(start+2, start)

			c.mirror(mirrors.Command{Verb: mirrors.Promote})
			own := sendValues(t, c.Client(), "t", 0, "own", 1)
			c.wantValues("t", start, "kept", "later", own[0])
			for _, n := range c.Nodes {
				if n.Logged("partition=t-0", "damaged") {
					t.Errorf("node %d has taken a gap for damage", n.ID)
				}
			}
		})
	}
}

func TestAMirrorWaitsForDiskSpace(t *testing.T) {
	t.Parallel()
	old, c := Start(t, Options{Single: true}), Start(t, Options{Single: true})
	old.CreateTopic("t", onFirst)
	old.Node(1).produce("t", "first")
	c.startCopying(old)
	c.Node(1).Disks[0].Full.Store(true)
	c.Await("the copy is refused", func() bool {
		old.Node(1).produce("t", strings.Repeat("x", 900<<10))
		return c.Node(1).Metric("log_no_space_total") > 0
	})
	c.awaitReason(mirrors.Failing, "the disk is full")
	c.Node(1).Disks[0].Full.Store(false)
	c.awaitCopy(old, "t", 0)
}

func TestAMirrorWaitsForEnoughReplicas(t *testing.T) {
	t.Parallel()
	old, c := Start(t, Options{Single: true}), Start(t, Options{})
	old.CreateTopic("t", onFirst)
	old.Node(1).produce("t", "a")
	c.startCopying(old)
	c.setConfig("t", "min.insync.replicas", "3")
	c.Stop(c.Node(3))
	c.AwaitISR("t", 0, 1, 2)
	old.Node(1).produce("t", "b")
	c.awaitReason(mirrors.Failing, "too few replicas")
	if p := c.mirrorStatus().Topics[0].Partitions[0]; p.Offset != 1 || p.Progress.LagRecords != 1 {
		t.Errorf("the partition is %+v", p)
	}
	c.Start(c.Node(3))
	c.awaitCopy(old, "t", 0)
	c.wantValues("t", 0, "a", "b")
}

func TestAMirrorLeavesABrokerThatIsCutOffFromItsCluster(t *testing.T) {
	t.Parallel()
	old, c := Start(t, Options{Controllers: 1}), Start(t, Options{Single: true})
	old.CreateTopic("t", onAll)
	isolated, other := old.Node(1), old.Node(2)
	isolated.produce("t", "a")
	c.mirror(mirrors.Command{Verb: mirrors.Create, Settings: mirrors.Settings{Source: []string{isolated.Addr}}})
	c.awaitCopy(old, "t", 0)
	old.Cut(isolated, old.Nodes...)
	old.Await("another broker leads", func() bool { return other.Partition("t", 0).Leader > isolated.ID })
	old.Node(other.Partition("t", 0).Leader).produce("t", "b")
	c.awaitMirror("has the record", "t", 0, func(p mirrors.Partition) bool { return p.Offset == 2 })
}

func TestADivergedSourceStopsTheMirrorAndAFailbackKeepsBothHistories(t *testing.T) {
	t.Parallel()
	// Each case writes "lost", calls copied, and makes the source lose the record.
	for name, x := range map[string]struct {
		options  Options
		replicas [][]int32
		configs  []string
		lose     func(a *Cluster, copied func())
	}{
		"unclean election": {Options{Controllers: 1}, onAll, []string{"unclean.leader.election.enable", "true"}, func(a *Cluster, copied func()) {
			a.Stop(a.Node(2))
			a.AwaitISR("t", 0, 1, 3).produce("t", "lost")
			copied()
			a.Crash(a.Node(1), a.Node(3))
			a.Start(a.Node(2))
			a.awaitLeader("t", 2)
			a.Start(a.Node(1), a.Node(3))
			a.AwaitISR("t", 0, 1, 2, 3)
		}},
		"power failure": {Options{Single: true, Props: map[string]string{"log.stall.timeout.ms": "10m"}}, onFirst, []string{"durability", "async"},
			func(a *Cluster, copied func()) {
				a.Stop(a.Nodes...) // flushes the earlier record
				a.Start(a.Nodes...)
				a.Node(1).produce("t")
				a.Node(1).Disks[0].Faults.Hold()
				a.Node(1).produce("t", "lost")
				copied()
				a.Crash(a.Nodes...)
				a.Start(a.Nodes...)
			}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := Start(t, x.options), Start(t, Options{Single: true})
			a.CreateTopic("t", x.replicas, x.configs...)
			a.Node(1).produce("t", "kept")
			b.startCopying(a)
			x.lose(a, func() {
				b.awaitMirror("has the record", "t", 0, func(p mirrors.Partition) bool { return p.Offset == 2 })
				b.pauseCopying()
			})
			other := slices.Concat(sendValues(t, a.Client(), "t", 0, "other", 1), sendValues(t, a.Client(), "t", 0, "more", 2))
			b.mirror(mirrors.Command{Verb: mirrors.Resume})
			b.awaitReason(mirrors.Stopped, "the source has lost records")
			b.wantValues("t", 0, "kept", "lost")

			b.mirror(mirrors.Command{Verb: mirrors.Failover})
			a.mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.asSource()})
			a.awaitCopy(b, "t", 0)
			a.wantValues("t", 0, "kept", "lost")
			wantValues(t, "the saved cut", a.committedValues(a.mirrorStatus().Topics[0].CutTopic, 0), other)
		})
	}
}

func TestAMirrorTakesNothingFromAnotherTopicOrClusterAtTheSameAddress(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		replace func(*testing.T, *Cluster)
		state   mirrors.State
		reason  string
	}{
		"topic": {func(t *testing.T, old *Cluster) {
			_, err := kadm.NewClient(old.Client()).DeleteTopic(t.Context(), "t")
			must(t, err)
		}, mirrors.Stopped, "created again"},
		"cluster": {func(_ *testing.T, old *Cluster) {
			old.wipe(old.Nodes...)
			old.Start(old.Nodes...)
		}, mirrors.Failing, "belongs to"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, c := Start(t, Options{Single: true}), Start(t, Options{Single: true})
			old.CreateTopic("t", onFirst)
			old.Node(1).produce("t", "a")
			c.startCopying(old)
			x.replace(t, old)
			old.CreateTopic("t", onFirst)
			old.Node(1).produce("t", "b", "c", "d")
			c.awaitReason(x.state, x.reason)
			c.wantValues("t", 0, "a")
		})
	}
}

// A partition without a leader makes the mirror ask for metadata only every two seconds, while it retries the others at once.
func TestAMirrorWithOldMetadataDoesNotCompareItsCopyWithANewTopic(t *testing.T) {
	t.Parallel()
	old, c := Start(t, Options{}), Start(t, Options{Single: true})
	old.CreateTopic("t", [][]int32{{1}, {2}})
	old.Node(1).produce("t", "a")
	c.startCopying(old)
	old.Stop(old.Node(2))
	c.awaitMirror("has had no leader for 4 s", "t", 1, func(p mirrors.Partition) bool { return p.Progress.LagMs > 4000 })
	_, err := kadm.NewClient(old.Client()).DeleteTopic(t.Context(), "t")
	must(t, err)
	old.CreateTopic("t", onFirst) // it stays empty, and so looks like a log that has lost its records
	c.awaitReason(mirrors.Stopped, "created again")
	c.wantValues("t", 0, "a")
}

func TestACompactedCopyStopsAfterBeingBehindForDeleteRetention(t *testing.T) {
	t.Parallel()
	old, c := Start(t, Options{Single: true, Props: frequentCleaning}), Start(t, Options{Single: true})
	old.CreateTopic("t", onFirst, eagerlyCompacted...)
	old.Node(1).produce("t", "deleted")
	c.startCopying(old)
	c.pauseCopying()
	must(t, setConfigs(t.Context(), old.Client(), "t", "delete.retention.ms", "500"))
	must(t, old.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("d")}).FirstErr())
	old.fillSegment()
	old.awaitCompacted("") // the tombstone
	c.mirror(mirrors.Command{Verb: mirrors.Resume})
	c.awaitReason(mirrors.Stopped, "delete.retention.ms")

	must(t, setConfigs(t.Context(), old.Client(), "t", "delete.retention.ms", "86400000"))
	c.Await("the config is copied", func() bool { return c.Node(1).Logged("config changed", "86400000") })
	c.mirror(mirrors.Command{Verb: mirrors.Resume})
	c.awaitReason(mirrors.Stopped, "delete.retention.ms (500)")
}

func TestAReplicaThatCopiesACompactedLogForgetsTheProducersOfTheSource(t *testing.T) {
	t.Parallel()
	old, c := Start(t, Options{Single: true}), Start(t, Options{Props: frequentCleaning})
	old.CreateTopic("t", onFirst, append([]string{"delete.retention.ms", "0"}, eagerlyCompacted...)...)
	copied := sendValues(t, old.Client(), "t", 0, "copied", 1)
	c.startCopying(old)
	id := c.storedLog("t", 0).batches[0].ProducerID()
	if !c.AwaitISR("t", 0, 1, 2, 3).hasProducer("t", id) {
		t.Fatal("the copy does not know the source's producer")
	}
	c.mirror(mirrors.Command{Verb: mirrors.Promote})
	// An ordinary marker would go in the same pass as the tombstone.
	must(t, c.Client(kgo.DisableIdempotentWrite()).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("d")}).FirstErr())
	c.fillSegment()
	c.awaitCompacted("")

	c.reassign("t", 0, 1, 2)
	c.Node(3).awaitDirectory(0, "t-0", false)
	c.reassign("t", 0, 3)
	c.awaitLeader("t", 3)
	if !slices.ContainsFunc(c.storedLog("t", 0).batches, batch.Batch.IsResetMarker) || c.Node(3).hasProducer("t", id) {
		t.Error("the new replica lacks the marker, or knows the source's producer")
	}
	wantValues(t, "the new replica", c.smallValues("t"), copied)
}

func TestAFailbackRestoresTheRecordsThatTheCutHadReplaced(t *testing.T) {
	t.Parallel()
	for _, inTransaction := range []bool{false, true} {
		t.Run(fmt.Sprint("transaction ", inTransaction), func(t *testing.T) {
			t.Parallel()
			a, b := Start(t, Options{Props: frequentCleaning}), Start(t, Options{Single: true})
			a.CreateTopic("t", onAll, eagerlyCompacted...)
			producer, txn := a.Client(), a.Client(longTransactions...)
			replaced := sendValues(t, producer, "t", 0, "old", 1)
			if inTransaction { // only its marker is cut, from a segment that compaction has not touched
				transact(t, txn, "t", "new", 1)
				a.fillSegment()
			}
			b.startCopying(a)
			b.pauseCopying()
			if inTransaction {
				endTransaction(t, txn, kgo.TryCommit)
			} else {
				sendValues(t, producer, "t", 0, "new", 1)
				a.fillSegment()
			}
			a.awaitCompacted("old0")

			b.mirror(mirrors.Command{Verb: mirrors.Failover})
			a.mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.asSource()})
			end := b.storedLog("t", 0).end
			a.awaitMirror("is copied", "t", 0, func(p mirrors.Partition) bool { return p.State == mirrors.Copying && p.Offset == end })
			wantValues(t, "the copy", a.smallValues("t"), replaced)
			wantValues(t, "the saved cut", a.smallValues(a.mirrorStatus().Topics[0].CutTopic), []string{"new0"})
			for _, n := range a.Nodes {
				a.Await(fmt.Sprintf("node %d has the record again", n.ID), func() bool {
					r, _ := n.read("t", 0, 0)
					return slices.Contains(r.values(), "old0")
				})
			}
		})
	}
}

func TestAMirrorObeysItsThrottle(t *testing.T) {
	t.Parallel()
	const batches, batchBytes, perSecond = 30, 20 << 10, 200 << 10
	old, c := Start(t, Options{Single: true}), Start(t, Options{Single: true})
	old.CreateTopic("t", onFirst)
	old.Node(1).produce("t", slices.Repeat([]string{strings.Repeat("x", batchBytes)}, batches)...)
	settings, began := old.asSource(), time.Now()
	settings.ThrottleBytes = perSecond
	c.mirror(mirrors.Command{Verb: mirrors.Create, Settings: settings})
	c.awaitMirror("is copied", "t", 0, func(p mirrors.Partition) bool { return p.Offset == batches })
	// The first batch uses saved time, and nothing waits after the last.
	if took, least := time.Since(began), (batches-2)*batchBytes*time.Second/perSecond; took < least {
		t.Errorf("the copy took %v, want at least %v", took, least)
	}
}

func TestANewLeaderCompletesAPromotion(t *testing.T) {
	t.Parallel()
	for name, stall := range map[string]func(c *Cluster, leader, follower *Node){
		"without the markers": func(c *Cluster, leader, follower *Node) { c.Cut(leader, follower) },
		"with the markers":    func(_ *Cluster, _, follower *Node) { follower.Disks[0].Faults.Hold() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			patient := map[string]string{"log.stall.timeout.ms": "10m", sessionTimeout: outlastsCuts}
			old, c := Start(t, Options{Single: true}), Start(t, Options{Controllers: 1, Props: patient})
			old.CreateTopic("t", onFirst)
			copied := sendValues(t, old.Client(), "t", 0, "copied", 5)
			transact(t, old.Client(longTransactions...), "t", "open", 2)
			c.startCopying(old)
			leader := c.AwaitISR("t", 0, 1, 2, 3)
			for _, n := range c.Brokers {
				if n != leader {
					stall(c, leader, n)
				}
			}
			via := c.Client().SeedBrokers()[leader.ID-1]
			go via.Request(t.Context(), extension.NewRequest(extension.MirrorCommandResourceType, mirrorName, mirrors.Command{Verb: mirrors.Failover}))
			c.Await("the leader has appended the markers", func() bool {
				req := listOffsetsRequest("t", latest)
				req.ReplicaID = -2 // asks for the log end offset
				return leader.Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset == 9
			})
			c.Crash(leader)
			c.Heal()
			for _, n := range c.Running() {
				n.Disks[0].Faults.Resume()
			}
			c.Start(leader)
			p := c.awaitMirror("is promoted", "t", 0, func(p mirrors.Partition) bool { return p.State == mirrors.Promoted })
			if p.Promotion.End != 7 || p.Promotion.AbortedCount != 1 {
				t.Errorf("the promotion is %+v", p.Promotion)
			}
			own := sendValues(t, c.Client(), "t", 0, "own", 5)
			wantValues(t, "the promoted partition", c.committedValues("t", 0), copied, own)
			c.awaitIdentical("t", 0, 0)
		})
	}
}

func TestAPromotionWaitsForRecordsThatTheSourceHasNotCommitted(t *testing.T) {
	t.Parallel()
	old, c := Start(t, Options{}), Start(t, Options{Single: true})
	old.CreateTopic("t", onAll, "min.insync.replicas", "3")
	old.Node(1).produce("t", "a")
	c.startCopying(old)
	old.Stop(old.Node(3))
	wantCode(t, "produce", old.AwaitISR("t", 0, 1, 2).tryProduce("t", 1, Timeout, "b"), nil)
	refused, err := c.tryMirror(mirrors.Command{Verb: mirrors.Promote})
	if err != nil || len(refused.Obstacles) == 0 {
		t.Fatalf("the promotion gave %+v, %v", refused, err)
	}
	old.Start(old.Node(3))
	c.mirror(mirrors.Command{Verb: mirrors.Promote})
	c.wantValues("t", 0, "a", "b")
}
