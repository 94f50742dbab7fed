package broker_test

import (
	"archive/zip"
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
)

// unzip extracts an archive into a temporary directory.
func unzip(t *testing.T, path string) (dir string) {
	t.Helper()
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	dir = t.TempDir()
	if err := os.CopyFS(dir, archive); err != nil {
		t.Fatal(err)
	}
	return dir
}

// contents returns the files and directories below dir.
func contents(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !e.IsDir() {
			data, err = os.ReadFile(path)
		}
		all[path] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// The archives have log dirs of a single node at feature level 1: one after a clean stop, one after kill -9, and one whose
// groups are in other partitions than this version looks in.
func TestLogDirOfALowerLevelIsRefusedUnchanged(t *testing.T) {
	both := unzip(t, "testdata/level-1.zip")
	for _, dir := range []string{filepath.Join(both, "stopped"), filepath.Join(both, "killed"), unzip(t, "testdata/level-1-groups.zip")} {
		before := contents(t, dir)
		err := brokertest.New(t, []string{dir}, nil).TryStart(t)
		if err == nil || !strings.Contains(err.Error(), "is at feature level 1, which is older than any release") {
			t.Errorf("%s: the start returned %v", dir, err)
		}
		if !maps.Equal(contents(t, dir), before) {
			t.Errorf("%s: the log dir has changed", dir)
		}
	}
}

// The archive is the log dir of an Apache Kafka 4.4 that was stopped cleanly. Its partition t-0 has a batch of three
// records and a batch of one, and the group g has committed offset 3.
func TestLogDirOfASingleKafkaNodeIsAdopted(t *testing.T) {
	n := brokertest.New(t, []string{unzip(t, "testdata/kafka-4.4-single-node.zip")}, map[string]string{"log.retention.ms": "-1"})
	batches := []int64{0, 3}
	for next := int64(4); next < 6; next++ { // the second start reads the adopted metadata
		n.Restart(t)
		c := n.Dial(t)
		if p := produce(c, "t", records(t, 1, nil)); p.ErrorCode != 0 || p.BaseOffset != next {
			t.Errorf("produce: error %d, offset %d, want %d", p.ErrorCode, p.BaseOffset, next)
		}
		batches = append(batches, next)
		if offsets, _ := fetchAll(t, c, "t", 1<<20); !slices.Equal(offsets, batches) {
			t.Errorf("batches at %v, want %v", offsets, batches)
		}
		findCoordinator(t, c, "g")
		if offset, _ := committedOffset(c, "g"); offset != 3 {
			t.Errorf("committed offset %d, want 3", offset)
		}
	}
	if lines := n.LogLines(); len(lines) > 0 {
		t.Errorf("warnings: %q", lines)
	}
}

// The archive is the log dir of an Apache Kafka 4.4 with three transactions. Each wrote its transactional ID to the topics
// marked and unmarked, and committed an offset of marked for the group of the same name. A record "plain" follows them.
//
//	aborted   offset 1  was aborted
//	open      offset 2  is open, with a timeout of one minute
//	prepared  offset 3  is in PrepareCommit, because max.message.bytes of unmarked was too low for the marker at the time
func TestTransactionsOfAnAdoptedKafkaNodeAreFinished(t *testing.T) {
	n := brokertest.New(t, []string{unzip(t, "testdata/kafka-4.4-transactions.zip")}, map[string]string{"log.retention.ms": "-1"})
	for range 2 { // the second start reads what the first has written
		n.Restart(t)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute) // under an earlier clock, the open transaction lasts its full minute
		client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ConsumeTopics("marked", "unmarked"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		if err != nil {
			t.Fatal(err)
		}
		values := map[string][]string{}
		for !slices.Contains(values["marked"], "plain") || !slices.Contains(values["unmarked"], "plain") {
			fetches := client.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("%v after reading %v", err, values)
			}
			fetches.EachRecord(func(r *kgo.Record) { values[r.Topic] = append(values[r.Topic], string(r.Value)) })
		}
		for topic, got := range values {
			if !slices.Equal(got, []string{"prepared", "plain"}) {
				t.Errorf("committed records of %s: %q", topic, got)
			}
		}
		for group, want := range map[string]int64{"aborted": -1, "open": -1, "prepared": 3} {
			if got := stableOffset(t, n.Dial(t), group, "marked"); got != want {
				t.Errorf("group %s has offset %d, want %d", group, got, want)
			}
		}
		await(t, "the end of both transactions", func() bool {
			states, _ := kadm.NewClient(client).DescribeTransactions(ctx, "open", "prepared")
			return states["open"].State == "CompleteAbort" && states["prepared"].State == "CompleteCommit"
		})
		client.Close()
		cancel()
	}
	if lines := n.LogLines(); len(lines) != 1 || !strings.Contains(lines[0], `timed out" transactional_id=open`) {
		t.Errorf("warnings: %q", lines)
	}
}

// stableOffset returns a group's offset of partition 0, once no open transaction has committed one.
func stableOffset(t *testing.T, c *brokertest.Conn, group, topic string) (offset int64) {
	await(t, "a stable offset of "+group, func() bool {
		r := c.Do(&kmsg.OffsetFetchRequest{
			Version: 7, Group: group, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}},
		}).(*kmsg.OffsetFetchResponse)
		if r.ErrorCode != 0 {
			return false
		}
		offset = r.Topics[0].Partitions[0].Offset
		return r.Topics[0].Partitions[0].ErrorCode == 0
	})
	return offset
}
