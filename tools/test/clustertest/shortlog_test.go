package clustertest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
)

// The tests in this file are about logs whose records are mostly deleted or compacted, so that they show little of their history.

func TestAnEmptiedReplicaDeletesNoRecordFromAfterAnUncleanElection(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1})
	emptied, behind, values := c.Node(1), c.Node(3), numberedValues(8)
	c.CreateTopic("t", onAll)
	emptied.produce("t", "kept")
	c.Stop(behind)
	emptied.produce("t", "a", "b", "c", "d")
	wantCode(t, "DeleteRecords", emptied.deleteRecords("t", 5).ErrorCode, nil)
	c.Crash(emptied, c.Node(2))
	c.Start(behind)
	c.awaitLeader("t", -1)
	wantCode(t, "unclean election", behind.elect(kadm.ElectLiveReplica, "t"), nil)
	c.Start(c.Node(2))
	c.AwaitISR("t", 0, 2, 3).produce("t", values...)

	c.Start(emptied)
	c.AwaitISR("t", 0, 1, 2, 3)
	c.electPreferred()
	emptied.produce("t", "last")
	if start := emptied.listOffset("t", earliest).Offset; start != 0 {
		t.Fatalf("the log starts at %d, want 0", start)
	}
	c.wantValues("t", 0, slices.Concat([]string{"kept"}, values, []string{"last"})...)
}

// sendAs sends the first batch of an idempotent producer to t, and returns its offset. A further call is a retry.
func (n *Node) sendAs(producerID int64, values ...string) int64 {
	n.cluster.t.Helper()
	n.produce("t") // waits for the leadership
	req := produceRequest("t", acksAll, Timeout, values...)
	builder := batch.NewBuilder()
	builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence = producerID, 0, 0
	for _, v := range values {
		builder.Add(time.Now().UnixMilli(), nil, []byte(v))
	}
	var err error
	req.Topics[0].Partitions[0].Records, err = builder.Build(nil)
	must(n.cluster.t, err)
	answer := n.Do(req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	wantCode(n.cluster.t, "produce", answer.ErrorCode, nil)
	return answer.BaseOffset
}

func TestEveryReplicaRecognizesTheRetryOfADeletedRecord(t *testing.T) {
	t.Parallel()
	// Each way leaves broker 1 in sync without the deleted records. While trim runs, another broker leads.
	for name, way := range map[string]func(c *Cluster, n *Node, trim func()){
		"it was down": func(c *Cluster, n *Node, trim func()) {
			c.Stop(n)
			trim()
			c.Start(n)
		},
		"it has lost its files": func(c *Cluster, n *Node, trim func()) {
			c.Stop(n)
			trim()
			c.Start(n)
			c.AwaitISR("t", 0, 1, 2, 3)
			c.Stop(n)
			must(c.t, os.RemoveAll(filepath.Join(n.Dirs[0], "t-0")))
			must(c.t, os.RemoveAll(filepath.Join(n.Dirs[1], "t-0")))
			c.Start(n)
		},
		"it was down and was truncated": func(c *Cluster, n *Node, trim func()) {
			c.Stop(n)
			trim()
			c.Start(n)
			c.truncateFirstBroker(func() {
				c.Stop(n) // replaces the snapshot of the producers
				c.Start(n)
			})
		},
		"it has moved to another disk and was truncated": func(c *Cluster, n *Node, trim func()) {
			c.reassign("t", 0, 2, 1, 3)
			c.electPreferred()
			trim()
			c.reassign("t", 0, 1, 2, 3)
			c.truncateFirstBroker(func() {
				from := slices.IndexFunc(n.Dirs, func(dir string) bool { _, err := os.Stat(filepath.Join(dir, "t-0")); return err == nil })
				n.Do(&kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
					{Dir: n.Dirs[1-from], Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}},
				}})
				n.awaitDirectory(from, "t-0", false)
			})
		},
	} {
		for _, start := range []int64{2, 3} { // inside the last batch, and at the end
			t.Run(fmt.Sprint(name, ", start ", start), func(t *testing.T) {
				t.Parallel()
				c := New(t, Options{Controllers: 1})
				n := c.Node(1)
				n.Dirs = append(n.Dirs, n.Dirs[0]+"-second")
				c.Start(c.Nodes...)
				c.CreateTopic("t", onAll)
				way(c, n, func() {
					c.Await("another broker leads", func() bool { return c.Node(2).Partition("t", 0).Leader > 1 })
					leader := c.Node(c.Node(2).Partition("t", 0).Leader)
					leader.sendAs(7, "job")
					leader.sendAs(8, "x", "y")
					wantCode(t, "DeleteRecords", leader.deleteRecords("t", start).ErrorCode, nil)
				})
				c.AwaitISR("t", 0, 1, 2, 3)
				c.electPreferred()
				if offset := n.sendAs(7, "job"); offset != 0 {
					t.Errorf("the retry is stored again, at offset %d", offset)
				}
			})
		}
	}
}

// All logs are empty at the same offset, so the election cannot tell by comparing them.
func TestAReplicaThatHasLostADeletedRecordDoesNotLeadWithoutItsProducer(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*Node){
		"corrupt": func(n *Node) { n.flipBit("t", "the job") },
		"missing": func(n *Node) { must(n.cluster.t, os.Truncate(n.segmentWith("t", "the job"), 0)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Start(t, Options{Props: map[string]string{"log.commit": "direct"}})
			n := c.Node(1)
			c.CreateTopic("t", onAll)
			n.sendAs(7, "the job")
			wantCode(t, "DeleteRecords", n.deleteRecords("t", 1).ErrorCode, nil)
			c.Crash(c.Nodes...)
			damage(n)
			c.Start(c.Nodes...)
			c.AwaitISR("t", 0, 1, 2, 3)
			c.electPreferred()
			if offset := n.sendAs(7, "the job"); offset != 0 {
				t.Errorf("the retry is stored again, at offset %d", offset)
			}
		})
	}
}

func TestAReplicaWithRecordsDoesNotLeadWithoutTheProducersOfDeletedOnes(t *testing.T) {
	t.Parallel()
	for _, corrupt := range []string{"batch", "snapshot"} {
		t.Run(corrupt, func(t *testing.T) {
			t.Parallel()
			c := Start(t, Options{Controllers: 1, Props: map[string]string{"log.commit": "direct"}})
			n := c.Node(1)
			c.CreateTopic("t", onAll)
			leader := n
			if corrupt == "snapshot" { // the replica will begin its log after the job
				c.Stop(n)
				leader = c.AwaitISR("t", 0, 2, 3)
			}
			leader.sendAs(7, "the job")
			leader.produce("t", "kept")
			wantCode(t, "DeleteRecords", leader.deleteRecords("t", 1).ErrorCode, nil)
			if corrupt == "snapshot" {
				c.Start(n)
				c.AwaitISR("t", 0, 1, 2, 3)
				c.Crash(n)
				must(t, os.Truncate(filepath.Join(n.Dirs[0], "t-0", "00000000000000000001.snapshot"), 12))
			} else {
				c.Crash(n)
				n.flipBit("t", "the job")
			}
			c.AwaitISR("t", 0, 2, 3)
			c.Start(n)
			c.AwaitISR("t", 0, 1, 2, 3)
			c.electPreferred()
			if offset := n.sendAs(7, "the job"); offset != 0 {
				t.Errorf("the retry is stored again, at offset %d", offset)
			}
			c.wantConsumed([]string{"kept"})
		})
	}
}

// electPreferred repeats the election, because the controller avoids a broker for some time after its links were cut.
func (c *Cluster) electPreferred() {
	c.t.Helper()
	c.Await("the preferred replica of t leads", func() bool {
		return c.Node(2).elect(kadm.ElectPreferredReplica, "t") == kerr.ElectionNotNeeded.Code
	})
}

// truncateFirstBroker lets broker 1 append a record that nobody else gets, and remove it again after a call of meanwhile.
func (c *Cluster) truncateFirstBroker(meanwhile func()) {
	c.t.Helper()
	n := c.Node(1)
	c.AwaitISR("t", 0, 1, 2, 3)
	c.electPreferred()
	n.produce("t", "committed")
	c.Cut(n, c.Node(2), c.Node(3))
	wantCode(c.t, "acks=1", n.tryProduce("t", 1, Timeout, "uncommitted"), nil)
	meanwhile()
	c.Await("another broker leads", func() bool { return c.Node(2).Partition("t", 0).Leader > 1 })
	c.Heal()
}

func TestATombstoneThatWasNeverCommittedErasesNoKey(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: map[string]string{"log.cleaner.backoff.ms": "50", "log.cleaner.dedupe.buffer.size": "2MiB"}})
	c.CreateTopic("t", onAll, "segment.bytes", smallestSegmentBytes, "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0")
	deposed, source, copy := c.Node(1), c.Node(2), c.Node(3)
	deposed.produce("t", "x")
	c.awaitIdentical("t", 0, 0)
	c.Cut(deposed, source, copy)
	tombstone := produceRequest("t", 1, Timeout, "x")
	builder := batch.NewBuilder()
	builder.Add(time.Now().UnixMilli(), []byte("x"), nil)
	tombstone.Topics[0].Partitions[0].Records, _ = builder.Build(nil)
	wantCode(t, "acks=1", deposed.Do(tombstone).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, nil)
	c.Stop(deposed) // unlike a crash, this stores its high watermark
	c.Heal()
	source.produce("t", largeValues(8, "k")...)
	c.Await("the first records of the epoch are compacted", func() bool {
		r, err := source.read("t", 0, 0)
		return err == nil && len(r.records) > 1 && r.records[1].Offset > 2
	})

	c.Stop(copy)
	must(t, os.RemoveAll(copy.Dirs[0]))
	c.Start(copy)
	c.AwaitISR("t", 0, 2, 3).produce("t", "y")
	c.Stop(source)
	c.Start(source)
	c.AwaitISR("t", 0, 2, 3)
	c.Crash(copy) // its epochs must not only be in memory
	c.Start(copy)
	c.AwaitISR("t", 0, 2, 3)
	c.Stop(source)
	c.awaitLeader("t", 3)
	c.Start(deposed)
	c.AwaitISR("t", 0, 1, 3).produce("t", "z")
	c.Await("the replica can be read", func() bool {
		r, err := deposed.read("t", 0, 0)
		if slices.ContainsFunc(r.records, func(r *kgo.Record) bool { return r.Value == nil }) {
			t.Fatal("a replica in sync has the tombstone")
		}
		return err == nil && slices.Contains(r.values(), "z")
	})
}

// limitDisks leaves the followers room for some MiB, and the leader for four times as much.
func (c *Cluster) limitDisks(followerBytes int64) {
	for i, n := range c.Brokers {
		n.Disks[0].Bytes.Store(n.Disks[0].Used() + followerBytes*[]int64{4, 1, 1}[i])
	}
}

// fill writes to t until a write with acks=all fails. It returns the number of records that were acknowledged.
func (n *Node) fill() (records int64) {
	for value := strings.Repeat("x", 256<<10); n.tryProduce("t", acksAll, 3*time.Second, value) == 0; {
		records++
	}
	return records
}

func (c *Cluster) awaitWritable() {
	c.t.Helper()
	c.Await("all replicas take records again", func() bool {
		p := c.Node(1).Partition("t", 0)
		return len(p.ISR) == 3 && c.Node(p.Leader).tryProduce("t", acksAll, time.Second, strings.Repeat("x", 900<<10)) == 0
	})
}

func TestADeletionReachesFollowersWhoseDisksAreFull(t *testing.T) {
	t.Parallel()
	for name, smaller := range map[string]int64{"equal followers": 0, "different followers": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Start(t, Options{Controllers: 1, Props: map[string]string{"file.delete.delay.ms": "0"}})
			c.CreateTopic("t", onAll)
			leader := c.Node(1)
			leader.produce("t", "first")
			c.limitDisks(16 << 20)
			c.Node(3).Disks[0].Bytes.Add(-smaller)
			leader.fill()
			wantCode(t, "DeleteRecords", leader.deleteRecords("t", -1).ErrorCode, nil)
			c.awaitWritable()
		})
	}
}

func TestAFullFollowerThatEndsAtTheLeadersStartMakesRoomForTheProducers(t *testing.T) {
	t.Parallel()
	for name, minISR := range map[string]string{"not eligible": "2", "eligible": "3"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Start(t, Options{Controllers: 1})
			n := c.Node(1)
			c.CreateTopic("t", onAll, "min.insync.replicas", minISR)
			n.sendAs(7, "job")
			c.wantValues("t", 0, "job") // the next leader must know that it is committed
			c.Stop(n)
			leader := c.AwaitISR("t", 0, 2, 3)
			c.Await("the job is deleted", func() bool { return leader.deleteRecords("t", 1).ErrorCode == 0 })
			var refused atomic.Bool
			n.OnWrite = func(path string) error {
				if segments, _ := filepath.Glob(filepath.Dir(path) + "/*.log"); len(segments) > 0 && strings.HasSuffix(path, ".restart") {
					refused.Store(true)
					return syscall.ENOSPC
				}
				return nil
			}
			c.Start(n)
			c.AwaitISR("t", 0, 1, 2, 3)
			c.electPreferred()
			if offset := n.sendAs(7, "job"); offset != 0 || !refused.Load() {
				t.Errorf("the retry is stored at offset %d; a write was refused: %t", offset, refused.Load())
			}
		})
	}
}

func startQueueOnSmallDisks(t *testing.T) *queueCluster {
	t.Parallel()
	c := &queueCluster{Cluster: Start(t, Options{Controllers: 1, Props: map[string]string{"offsets.topic.num.partitions": "1"}})}
	c.CreateTopic("t", onAll, "retention.consumed.groups", "g", "queue.features", "delay", "segment.bytes", "4194304")
	c.admin = kadm.NewClient(c.Client())
	c.send(delayedBy(time.Hour, "late"))
	c.commit("g", "t", 0, -1)
	c.limitDisks(48 << 20)
	return c
}

func TestAQueueWithADelayedJobAtItsHeadFreesTheDisksOfItsFollowers(t *testing.T) {
	c := startQueueOnSmallDisks(t)
	leader := c.Node(1)
	end := 1 + leader.fill()
	wantCode(t, "acks=1", leader.tryProduce("t", 1, Timeout, "refused"), kerr.KafkaStorageError)
	c.commit("g", "t", end, -1)
	c.awaitWritable()
	withDelay(c.Cluster).wantWaiting("late")
}

func TestAPurgeFreesFollowersThatCannotAppend(t *testing.T) {
	c := startQueueOnSmallDisks(t)
	leader := c.Node(1)
	leader.produce("t", largeValues(40, "k")...)
	for _, n := range c.Brokers[1:] { // another program takes the rest
		n.Disks[0].Bytes.Store(n.Disks[0].Used())
	}
	leader.fill()
	c.purge()
	c.awaitWritable()
}

func TestAFollowerThatIsSlowToRestartItsLogCatchesUpWithABusyQueue(t *testing.T) {
	c := startQueue(t, "g")
	slow, client := c.Node(3), c.Client()
	c.commit("g", "t", 0, -1)
	c.Stop(slow)
	ctx, stop := context.WithTimeout(t.Context(), 2*Timeout)
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop()
	worker.Go(func() {
		for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
			if r, err := client.ProduceSync(ctx, &kgo.Record{Topic: "t"}).First(); err == nil {
				_ = c.admin.CommitAllOffsets(ctx, "g", kadm.OffsetsFromRecords(*r)) // the next one replaces it
			}
		}
	})
	c.Await("the queue deletes records", func() bool { return c.Node(1).listOffset("t", earliest).Offset > 0 })

	var restarts atomic.Int64
	slow.OnOpen = func(path string) {
		if strings.HasSuffix(path, ".restart") {
			restarts.Add(1)
			time.Sleep(1500 * time.Millisecond) // three checks of the queue
		}
	}
	c.Start(slow)
	c.Await("the follower is in sync", func() bool { return len(c.Node(1).Partition("t", 0).ISR) == 3 || restarts.Load() > 3 })
	if n := restarts.Load(); n > 3 {
		t.Fatalf("the follower has restarted its log %d times", n)
	}
	end := c.Node(1).listOffset("t", latest).Offset
	c.Await("the queue deletes records again", func() bool { return c.Node(1).listOffset("t", earliest).Offset >= end })
}
