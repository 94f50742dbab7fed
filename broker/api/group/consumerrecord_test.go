package group

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

func kafkaConsumerRecords(t testing.TB) (records []coordinator.Record) {
	text, err := os.ReadFile("testdata/consumer-records.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line[0] == '#' {
			continue
		}
		var r coordinator.Record
		if _, err := fmt.Sscanf(line, "%x %x", &r.Key, &r.Value); err != nil {
			t.Fatal(err)
		}
		records = append(records, r)
	}
	return records
}

// adopt loads a log that holds records.
func (b *bench) adopt(records []coordinator.Record) {
	sh := b.s.Machines()[0]
	sh.Lock()
	sh.Append(records, func(*kerr.Error) {})
	sh.Unlock()
	b.settle()
	b.restart()
}

// Compaction keeps the last record of each key, so the records can come in any order.
func TestConsumerGroupOfKafkaContinues(t *testing.T) {
	for _, reversed := range []bool{false, true} {
		b, records := newConsumerBench(t), kafkaConsumerRecords(t)
		if reversed {
			slices.Reverse(records)
		}
		b.adopt(records)
		b.wantListed("consumer Reconciling")
		wantCode(t, "commit since epoch 4", b.commit(commitRequest("g", "a", 5, "t1", 0, 1)), 0)
		wantCode(t, "commit since epoch 6", b.commit(commitRequest("g", "a", 5, "t1", 1, 1)), kerr.StaleMemberEpoch.Code)
		a := b.consumer("a")
		a.epoch, a.owned = 6, claim{{TopicID: [16]byte{1}, Partitions: []int32{0, 1}}}
		a.expect("epoch 8 t1[0 1]") // the hash of the topics differs from the recorded one
		wantCode(t, "classic Heartbeat", b.heartbeat("g", "b", 7), kerr.RebalanceInProgress.Code)
		b.rejoin(joinRequest("g", "b"), "generation 8 [2 3]")

		b.leave("g", named("a"), named("b"))
		b.deleteGroups("g")
		if n := b.liveKeys(0); n != 0 {
			t.Fatalf("%d records outlive the group", n)
		}
	}
}

func TestConsumerRecordsEqualKafkas(t *testing.T) {
	b, want := newConsumerBench(t), kafkaConsumerRecords(t)
	b.adopt(want)
	g := b.s.Machines()[0].groups["g"].membership.(*consumerGroup)
	g.mark(groupPart | assignmentPart)
	for _, m := range g.members {
		g.markMember(m, memberPart|targetPart|currentPart)
	}
	for _, r := range g.encodeMarked() {
		if !slices.ContainsFunc(want, func(w coordinator.Record) bool { return bytes.Equal(w.Key, r.Key) && bytes.Equal(w.Value, r.Value) }) {
			t.Errorf("Kafka has no record %x %x", r.Key, r.Value)
		}
	}
}

// BenchmarkLoadConsumerGroups loads groups with one member and one offset each.
func BenchmarkLoadConsumerGroups(b *testing.B) {
	const groups = 20_000
	w := newConsumerBench(b)
	for i := range groups {
		c := w.consumer("a", "t1")
		c.join.Group = fmt.Sprint("group-", i)
		c.beat()
		w.commit(commitRequest(c.join.Group, "a", c.epoch, "t1", 0, 1))
	}
	for b.Loop() {
		w.restart()
	}
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	loaded := heap()
	w.elect(false)
	b.ReportMetric((loaded-heap())/groups, "B/group")
	runtime.KeepAlive(w)
}
