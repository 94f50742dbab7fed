package group

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/broker/coordinator"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// With 50 partitions Kafka stores the group "orders" in partition 31. Early versions of Millrace stored it in 17.
const (
	movedGroup     = "orders"
	rightPartition = 31
	wrongPartition = 17
)

// twoBrokers stands for the two brokers that have run on one log dir. Each sees only its own records of movedGroup.
type twoBrokers struct{ kafka, legacy *bench }

func newTwoBrokers(t *testing.T) twoBrokers {
	one := func(c *Config) { c.OffsetsTopicPartitions = 1 }
	return twoBrokers{newBench(t, one), newBench(t, one)}
}

// switchTo moves the clock of b a minute past everything that either broker has done.
func (w twoBrokers) switchTo(b *bench) *bench {
	b.advance(max(w.kafka.clock.Sub(b.clock), w.legacy.clock.Sub(b.clock)) + time.Minute)
	return b
}

// logDir returns a bench whose disk holds the records of both brokers. The caller must restart it.
func (w twoBrokers) logDir(t *testing.T) *bench {
	b := newBench(t, func(c *Config) { c.OffsetsTopicPartitions = 50 })
	for index, from := range map[int32]*bench{rightPartition: w.kafka, wrongPartition: w.legacy} {
		source, p := from.disk.partitions[0], b.disk.partitions[index]
		p.batches, p.next, p.synced = slices.Clone(source.batches), source.next, len(source.batches)
		if from.clock.After(b.clock) {
			b.clock = from.clock
		}
	}
	return b
}

func (b *bench) commitAlone(partition int32, offset int64) {
	b.t.Helper()
	wantCode(b.t, "OffsetCommit", b.commit(commitRequest(movedGroup, "", -1, "t1", partition, offset)), 0)
}

func (b *bench) deleteOffset(group string, partition int32) {
	b.t.Helper()
	r := kmsg.NewPtrOffsetDeleteRequest()
	r.Group = group
	r.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: "t1", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}}}
	f := &future[*kmsg.OffsetDeleteResponse]{t: b.t, what: "OffsetDelete"}
	b.s.OffsetDelete(b.client(), r, f.set)
	b.settle()
	wantCode(b.t, "OffsetDelete", f.get().ErrorCode, 0)
}

// listed returns "name:state" for each group in the answer to ListGroups.
func (b *bench) listed() (groups []string) {
	b.t.Helper()
	resp := b.s.ListGroups(b.client(), kmsg.NewPtrListGroupsRequest())
	wantCode(b.t, "ListGroups", resp.ErrorCode, 0)
	for _, g := range resp.Groups {
		groups = append(groups, g.Group+":"+g.GroupState)
	}
	return groups
}

// summary returns the offsets of movedGroup for partitions 0 and 1, and the list of groups.
func (b *bench) summary() string {
	b.t.Helper()
	return fmt.Sprint(b.committed(movedGroup, "t1", 0), b.committed(movedGroup, "t1", 1), b.listed())
}

// liveKeys returns the number of keys in a partition whose last record is not a tombstone.
func (b *bench) liveKeys(partition int32) int {
	live := map[string]bool{}
	err := coordinator.Load(b.disk.Partition(OffsetsTopic, partition), func(key, value []byte) error {
		live[string(key)] = true
		if value == nil {
			delete(live, string(key))
		}
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return len(live)
}

// reopen starts a new Service on the bench's disk and leaves its loads queued.
func (b *bench) reopen(log io.Writer) {
	b.s = New(Options{Topics: b.disk, Config: b.cfg, NodeID: 7, Logger: slog.New(slog.NewTextHandler(log, nil)),
		Now: func() time.Time { return b.clock }})
	b.s.runtime.Refresh()
}

// step runs one queued load or completes the waiting appends. It reports whether there was anything to do.
func (b *bench) step() bool {
	return b.s.runtime.RunJob() || b.disk.complete()
}

func (b *bench) fetchCode(group string) int16 {
	return b.fetch(fetchRequest("t1", 0, group)).Groups[0].ErrorCode
}

const pastRetention = 8 * 24 * time.Hour

var logDirHistories = []struct {
	name string
	play func(w twoBrokers)
	want string
}{
	{"only Kafka", func(w twoBrokers) { w.kafka.commitAlone(0, 7) }, "7 -1 [orders:Empty]"},
	{"only early Millrace", func(w twoBrokers) {
		w.legacy.commitAlone(0, 8)
		w.legacy.commitAlone(0, 9)
		w.legacy.commitAlone(1, 4)
	}, "9 4 [orders:Empty]"},
	{"early Millrace after Kafka", func(w twoBrokers) {
		w.kafka.commitAlone(0, 700)
		w.kafka.commitAlone(1, 3)
		w.switchTo(w.legacy).commitAlone(0, 9)
	}, "9 3 [orders:Empty]"},
	{"Kafka after early Millrace", func(w twoBrokers) {
		w.legacy.commitAlone(0, 900)
		w.legacy.commitAlone(1, 4)
		w.switchTo(w.kafka).commitAlone(0, 7)
	}, "7 4 [orders:Empty]"},
	{"members on early Millrace after Kafka", func(w twoBrokers) {
		ids, _ := w.kafka.stable(movedGroup, 1)
		w.kafka.leave(movedGroup, named(ids[0]))
		w.kafka.commitAlone(1, 3)
		ids, generation := w.switchTo(w.legacy).stable(movedGroup, 2)
		w.legacy.commit(commitRequest(movedGroup, ids[0], generation, "t1", 0, 9))
	}, "9 3 [orders:Stable]"},
	{"offset deleted on early Millrace", func(w twoBrokers) {
		w.kafka.commitAlone(0, 7)
		w.switchTo(w.legacy).commitAlone(0, 9)
		w.legacy.commitAlone(1, 4)
		w.legacy.deleteOffset(movedGroup, 0)
	}, "-1 4 [orders:Empty]"},
	{"offset deleted on Kafka", func(w twoBrokers) {
		w.legacy.commitAlone(0, 9)
		w.legacy.commitAlone(1, 4)
		w.switchTo(w.kafka).commitAlone(0, 7)
		w.kafka.deleteOffset(movedGroup, 0)
	}, "-1 4 [orders:Empty]"},
	{"group deleted on early Millrace", func(w twoBrokers) {
		w.kafka.commitAlone(0, 7)
		w.kafka.commitAlone(1, 3)
		ids, _ := w.switchTo(w.legacy).stable(movedGroup, 1)
		w.legacy.leave(movedGroup, named(ids[0]))
		w.legacy.commitAlone(0, 9)
		w.legacy.deleteGroups(movedGroup)
	}, "-1 -1 []"},
	{"group deleted on Kafka", func(w twoBrokers) {
		ids, generation := w.legacy.stable(movedGroup, 1)
		w.legacy.commit(commitRequest(movedGroup, ids[0], generation, "t1", 1, 4))
		w.switchTo(w.kafka).commitAlone(0, 7)
		w.kafka.deleteGroups(movedGroup)
	}, "-1 -1 []"},
	{"Kafka's unused copy expired", func(w twoBrokers) {
		w.kafka.commitAlone(0, 7)
		w.switchTo(w.legacy).commitAlone(0, 9)
		w.kafka.advance(pastRetention)
		w.kafka.s.expireOffsets()
		w.kafka.settle()
	}, "9 -1 [orders:Empty]"},
	{"early Millrace's unused copy expired", func(w twoBrokers) {
		w.legacy.commitAlone(0, 9)
		w.switchTo(w.kafka).commitAlone(0, 7)
		w.legacy.advance(pastRetention)
		w.legacy.s.expireOffsets()
		w.legacy.settle()
	}, "7 -1 [orders:Empty]"},
}

func TestNewestCommitSurvivesWhicheverPartitionItIsIn(t *testing.T) {
	for _, c := range logDirHistories {
		t.Run(c.name, func(t *testing.T) {
			w := newTwoBrokers(t)
			c.play(w)
			b := w.logDir(t)
			b.restart()
			if got := b.summary(); got != c.want {
				t.Fatalf("got %s, want %s", got, c.want)
			}
			if n := b.liveKeys(wrongPartition); n != 0 {
				t.Errorf("%d keys are left in the wrong partition", n)
			}
			end := b.disk.partitions[wrongPartition].next
			b.restart()
			if got := b.summary(); got != c.want || b.disk.partitions[wrongPartition].next != end {
				t.Errorf("second start: got %s, want %s and no further migration", got, c.want)
			}
		})
	}
}

// The crash also loses whatever was not synced in the right partition, as it can with durability=async.
func TestMigrationSurvivesACrashAtAnyStep(t *testing.T) {
	for _, c := range logDirHistories {
		t.Run(c.name, func(t *testing.T) {
			w := newTwoBrokers(t)
			c.play(w)
			for steps, finished := 0, false; !finished; steps++ {
				b := w.logDir(t)
				b.reopen(io.Discard)
				for range steps {
					finished = !b.step()
				}
				if b.fetchCode(movedGroup) == 0 && b.liveKeys(wrongPartition) > 0 {
					t.Fatalf("the group is served after %d steps, before it is migrated", steps)
				}
				right := b.disk.partitions[rightPartition]
				right.batches = right.batches[:right.synced]
				b.restart()
				if got := b.summary(); got != c.want {
					t.Fatalf("crash after %d steps: got %s, want %s", steps, got, c.want)
				}
			}
		})
	}
}

func TestMigratedMembersKeepTheirGenerationAndAssignment(t *testing.T) {
	w := newTwoBrokers(t)
	ids, generation := w.legacy.stable(movedGroup, 2)
	b := w.logDir(t)
	var log bytes.Buffer
	b.reopen(&log)
	b.settle()
	wantCode(t, "Heartbeat", b.heartbeat(movedGroup, ids[0], generation), 0)
	if got := b.syncAsync(movedGroup, ids[1], generation, nil).get().MemberAssignment; string(got) != "for "+ids[1] {
		t.Errorf("assignment %q", got)
	}
	if want := "partition=17 right_partition=31 count=1 groups=[orders]"; !strings.Contains(log.String(), want) {
		t.Errorf("the log does not contain %q:\n%s", want, &log)
	}
}

func TestChangesAfterAMigrationAreFinalEvenIfTheClockIsSetBack(t *testing.T) {
	w := newTwoBrokers(t)
	w.legacy.commitAlone(0, 9)
	w.legacy.commitAlone(1, 4)
	b := w.logDir(t)
	b.restart()
	b.clock = b.clock.Add(-time.Hour)
	b.commitAlone(0, 10)
	b.deleteOffset(movedGroup, 1)
	b.restart()
	if got, want := b.summary(), "10 -1 [orders:Empty]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestGroupIsNotTakenForNewWhileItsOldPartitionIsUnreadable(t *testing.T) {
	w := newTwoBrokers(t)
	w.legacy.commitAlone(0, 9)
	b := w.logDir(t)
	b.disk.partitions[wrongPartition].readErr = errDisk
	b.restart()
	wantCode(t, "OffsetFetch", b.fetchCode(movedGroup), 15)
	const neighbor = "Q" // also in rightPartition, but with a positive hash
	wantCode(t, "commit of another group", b.commit(commitRequest(neighbor, "", -1, "t1", 0, 1)), 0)

	b.disk.partitions[wrongPartition].readErr = nil
	b.advance(2 * time.Second)
	if got, want := b.summary(), "9 -1 [Q:Empty orders:Empty]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestGroupIsServedWhenItsOldPartitionOpensLate(t *testing.T) {
	w := newTwoBrokers(t)
	w.legacy.commitAlone(0, 9)
	b := w.logDir(t)
	b.disk.opening = map[int32]bool{wrongPartition: true}
	b.restart()
	wantCode(t, "OffsetFetch", b.fetchCode(movedGroup), 15)

	b.disk.mu.Lock()
	b.disk.opening = nil
	b.disk.mu.Unlock()
	b.s.runtime.Refresh()
	b.settle()
	if got, want := b.summary(), "9 -1 [orders:Empty]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFailedMigrationKeepsTheRecordsAndIsRetried(t *testing.T) {
	w := newTwoBrokers(t)
	w.legacy.commitAlone(0, 9)
	b := w.logDir(t)
	b.disk.fail = errDisk
	b.restart()
	wantCode(t, "OffsetFetch", b.fetchCode(movedGroup), 16)
	wantCode(t, "OffsetFetch of a group that belongs in the other partition", b.fetchCode("C"), 0)
	b.disk.fail = nil
	b.advance(2 * time.Second)
	if got := b.committed(movedGroup, "t1", 0); got != 9 {
		t.Errorf("offset %d", got)
	}
}

// Every partition both gives and receives groups, and not only from its legacy partner.
func TestGroupsAreMovedFromAnyPartition(t *testing.T) {
	const groups, partitions = 200, 7
	b := newBench(t, func(c *Config) { c.OffsetsTopicPartitions = partitions })
	name := func(i int) string { return fmt.Sprintf("service-%d-consumers", i*7919) }
	for i := range groups {
		r := offsetRecord(name(i), "t1", 0, offset{offset: int64(i), commitMs: b.clock.UnixMilli(), expireMs: -1})
		w := batch.NewBuilder()
		w.Add(1, r.Key, r.Value)
		x, err := w.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		b.disk.partitions[int32(i%partitions)].Append(x, func(int64, error) {})
	}
	b.settle()
	b.restart()
	for i := range groups {
		if got := b.committed(name(i), "t1", 0); got != int64(i) {
			t.Errorf("%s is at %d, want %d", name(i), got, i)
		}
	}
	if got := len(b.listed()); got != groups {
		t.Errorf("%d groups are listed, want %d", got, groups)
	}
}

func TestLegacyPartnerIsWhereEarlyVersionsStoredTheGroup(t *testing.T) {
	for _, n := range []int32{1, 3, 4, 50, 64, 1000} {
		for i := range 1000 {
			group := fmt.Sprintf("service-%d-consumers", i*7919)
			right, wrong := coordinator.PartitionFor(group, n), legacyPartitionFor(group, n)
			if wrong != right && (legacyPartner(right, n) != wrong || legacyPartner(wrong, n) != right) {
				t.Fatalf("%s with %d partitions: %d and %d are not partners", group, n, right, wrong)
			}
		}
	}
}
