package clustertest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// largeValues returns n values, of which a segment of the smallest size holds two. keys has their first bytes, in turn.
func largeValues(n int, keys string) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(string(keys[i%len(keys)]), i, strings.Repeat(".", 400<<10)))
	}
	return values
}

const smallestSegmentBytes = "1048576"

// logStart returns the log start offset of the broker's replica, or -1 if the replica does not serve the given offset.
func (n *Node) logStart(topic string, offset int64) int64 {
	n.cluster.t.Helper()
	if p := n.fetch(fetchRequest(topic, offset)); p.ErrorCode == 0 {
		return p.LogStartOffset
	}
	return -1
}

func TestAFollowerBehindTheLogStartBeginsThereAndCanLead(t *testing.T) {
	t.Parallel()
	for _, start := range []int64{3, 4} {
		t.Run(fmt.Sprint(4-start, " records left"), func(t *testing.T) {
			t.Parallel()
			c := Start(t, Options{})
			behind, values := c.Node(1), []string{"a", "b", "c", "d"}
			c.CreateTopic("t", onAll)
			behind.produce("t", values[0])
			c.Stop(behind)
			leader := c.AwaitISR("t", 0, 2, 3)
			leader.produce("t", values[1:]...)
			deleted := leader.deleteRecords("t", start)
			wantCode(t, "DeleteRecords", deleted.ErrorCode, nil)
			if deleted.LowWatermark != start {
				t.Errorf("low watermark %d, want %d", deleted.LowWatermark, start)
			}

			c.Start(behind)
			c.AwaitISR("t", 0, 1, 2, 3)
			wantCode(t, "preferred election", behind.elect(kadm.ElectPreferredReplica, "t"), nil)
			c.Await("the new leader knows the latest offset", func() bool { return behind.listOffset("t", latest).ErrorCode == 0 })
			if first, end := behind.listOffset("t", earliest).Offset, behind.listOffset("t", latest).Offset; first != start || end != 4 {
				t.Errorf("the new leader has offsets %d to %d, want %d to 4", first, end, start)
			}
			behind.produce("t", "e")
			c.wantValues("t", start, append(values[start:], "e")...)
		})
	}
}

func TestDeletedRecordsStayDeletedAfterAFailover(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{})
	c.CreateTopic("t", onAll)
	c.Node(1).produce("t", "a", "b", "c")
	wantCode(t, "DeleteRecords", c.Node(1).deleteRecords("t", 2).ErrorCode, nil)
	c.Crash(c.Node(1))
	leader := c.AwaitISR("t", 0, 2, 3)
	c.wantValues("t", 2, "c")
	if start := leader.listOffset("t", earliest).Offset; start != 2 {
		t.Errorf("the log starts at %d, want 2", start)
	}
}

// KAFKA-5634.
func TestTheLogStartNeverPassesTheHighWatermark(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: map[string]string{"log.retention.check.interval.ms": "50"}})
	leader, values := c.Node(1), largeValues(10, "k")
	c.CreateTopic("t", onAll, "segment.bytes", smallestSegmentBytes, "retention.bytes", "1", "min.insync.replicas", "3")
	const highWatermark = 4
	leader.produce("t", values[:highWatermark]...)
	c.Stop(c.Node(3))
	for _, v := range values[highWatermark:] {
		wantCode(t, "acks=1", leader.tryProduce("t", 1, Timeout, v), nil)
	}
	c.Await("retention has deleted the committed records", func() bool { return leader.listOffset("t", earliest).Offset >= highWatermark })

	wantCode(t, "DeleteRecords above the high watermark", leader.deleteRecords("t", highWatermark+1).ErrorCode, kerr.OffsetOutOfRange)
	for _, offset := range []int64{highWatermark - 1, int64(len(values)) + 1} {
		p := leader.fetchAsLeader(fetchRequest("t", offset))
		wantCode(t, fmt.Sprint("fetch at ", offset), p.ErrorCode, kerr.OffsetOutOfRange)
		if p.LogStartOffset != -1 || p.HighWatermark != -1 {
			t.Errorf("fetch at %d: log start %d and high watermark %d, want -1 as from Kafka", offset, p.LogStartOffset, p.HighWatermark)
		}
	}
	if p := leader.fetch(fetchRequest("t", highWatermark)); p.LogStartOffset != highWatermark || p.HighWatermark != highWatermark {
		t.Fatalf("log start %d and high watermark %d, want both at %d", p.LogStartOffset, p.HighWatermark, highWatermark)
	}

	c.Start(c.Node(3))
	c.AwaitISR("t", 0, 1, 2, 3)
	c.Await("retention has continued on every replica", func() bool {
		return !slices.ContainsFunc(c.Brokers, func(n *Node) bool { return n.logStart("t", int64(len(values))) < 8 })
	})
}

func TestEveryReplicaIsCompactedAndAFollowerCopiesACompactedLog(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Props: map[string]string{"log.cleaner.backoff.ms": "50", "log.cleaner.dedupe.buffer.size": "2MiB"}})
	c.CreateTopic("t", onAll, "segment.bytes", smallestSegmentBytes, "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0")
	leader, values := c.Node(1), slices.Concat([]string{"x"}, largeValues(8, "ab"), largeValues(2, "cd"))
	leader.produce("t", values[:2]...)
	c.Stop(c.Node(3))
	leader.produce("t", values[2:]...)
	want := slices.Concat(values[:1], values[7:])
	compacted := func() bool {
		return !slices.ContainsFunc(c.Running(), func(n *Node) bool {
			r, err := n.read("t", 0, 0)
			return err != nil || !slices.Equal(r.values(), want)
		})
	}
	c.Await("two replicas are compacted", compacted)

	c.Start(c.Node(3))
	c.AwaitISR("t", 0, 1, 2, 3)
	// The third replica has other segment boundaries, and compaction leaves its active segment alone.
	more := largeValues(3, "efg")
	leader.produce("t", more...)
	want = append(want, more...)
	c.Await("all replicas are compacted", compacted)
}

// Kafka's followers used to get stuck at a batch above replica.fetch.max.bytes.
func TestABatchAboveEveryFetchLimitIsReplicatedAndConsumed(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Props: map[string]string{"replica.fetch.max.bytes": "1MiB", "replica.fetch.response.max.bytes": "1MiB"}})
	c.CreateTopic("t", onAll, "max.message.bytes", "10485760")
	values := []string{"before", strings.Repeat("x", 10_000_000), "after"}
	c.Stop(c.Node(3))
	c.Node(1).produce("t", values...)
	c.Start(c.Node(3))
	c.wantValues("t", 0, values...)
}

// A replica that never gets the tombstone keeps the deleted record, and serves it again when it becomes the leader.
func TestATombstoneIsKeptUntilEveryReplicaHasIt(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Props: map[string]string{"log.cleaner.backoff.ms": "50", "log.cleaner.dedupe.buffer.size": "2MiB"}})
	configs := []string{"segment.bytes", smallestSegmentBytes, "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0", "delete.retention.ms", "0"}
	c.CreateTopic("t", onAll, configs...)
	c.CreateTopic("in-sync", [][]int32{{1, 2}}, configs...)
	leader := c.Node(1)
	leader.produce("t", "x")
	leader.produce("in-sync", "x")
	c.wantValues("t", 0, "x") // a follower that knows of no committed record would copy the log again anyway
	c.Stop(c.Node(3))
	client := c.Client()
	for _, topic := range []string{"t", "in-sync"} {
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("x")}).FirstErr())
		leader.produce(topic, largeValues(3, "abc")...)
	}
	awaitKeyGone := func(topic string, nodes ...*Node) {
		t.Helper()
		c.Await("no replica of "+topic+" has the deleted key", func() bool {
			return !slices.ContainsFunc(nodes, func(n *Node) bool {
				r, err := n.read(topic, 0, 0)
				return err != nil || len(r.records) == 0 || string(r.records[0].Key) == "x"
			})
		})
	}
	awaitKeyGone("in-sync", c.Running()...) // so the cleaner has had the time to do the same to t

	c.Start(c.Node(3))
	c.AwaitISR("t", 0, 1, 2, 3).produce("t", largeValues(3, "def")...)
	awaitKeyGone("t", c.Brokers...)
	if c.Node(3).Logged("partition=t-0", "copy of a compacted partition must start again") {
		t.Error("the follower has discarded its log, so it did not need the tombstone")
	}
}

// Broker 1 still has a record and its tombstone, and broker 2 has neither. A copy of the start of one log and the end of
// the other would keep the record for good.
func TestACopyOfACompactedPartitionIsNotContinuedFromAnotherLeader(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			t.Parallel()
			c := New(t, Options{Controllers: 1, Props: map[string]string{"log.cleaner.backoff.ms": "50", "log.cleaner.dedupe.buffer.size": "2MiB"}})
			leader, compacted, wiped := c.Node(1), c.Node(2), c.Node(3)
			leader.Props["log.cleaner.backoff.ms"] = "3600000"
			c.Start(c.Nodes...)
			c.CreateTopic("t", onAll, "segment.bytes", smallestSegmentBytes, "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0",
				"delete.retention.ms", "0", "follower.replication.throttled.replicas", "*", "leader.replication.throttled.replicas", "*")
			leader.produce("t", append([]string{"x"}, largeValues(12, "abcdefghijkl")...)...)
			must(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("x")}).FirstErr())
			leader.produce("t", largeValues(3, "mno")...)
			hasKey := func(n *Node) (found bool) {
				c.Await("the replica can be read", func() bool {
					r, err := n.read("t", 0, 0)
					found = slices.ContainsFunc(r.records, func(r *kgo.Record) bool { return string(r.Key) == "x" })
					return err == nil && len(r.records) > 0
				})
				return found
			}
			c.Await("broker 2 has removed the tombstone", func() bool { return !hasKey(compacted) })

			c.Stop(wiped)
			must(t, os.RemoveAll(wiped.Dirs[0]))
			c.setConfig("", "leader.replication.throttled.rate", "200000")
			c.Start(wiped)
			c.Await("the copy has begun", func() bool {
				logEnd := listOffsetsRequest("t", latest)
				logEnd.ReplicaID = -2
				return wiped.Do(logEnd).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset > 0
			})
			if restarts {
				c.Stop(wiped)
			}
			c.Stop(leader)
			if restarts {
				c.Start(wiped)
			}
			c.setConfig("", "leader.replication.throttled.rate", "1000000000")
			c.AwaitISR("t", 0, 2, 3)
			if hasKey(wiped) {
				t.Error("the copy has the deleted key")
			}
		})
	}
}

func TestAnAcknowledgedDeletionSurvivesAPowerLossWithoutItsLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1})
	c.CreateTopic("t", onAll)
	c.Node(1).produce("t", "a", "b", "c")
	wantCode(t, "DeleteRecords", c.Node(1).deleteRecords("t", 2).ErrorCode, nil)
	c.Crash(c.Nodes...)
	c.Start(c.Nodes[1:]...)
	leader := c.AwaitISR("t", 0, 2, 3)
	leader.produce("t", "d")
	if start := leader.listOffset("t", earliest).Offset; start != 2 {
		t.Errorf("the log starts at %d, want 2", start)
	}
}
