package broker_test

import (
	"archive/zip"
	"context"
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

	"millrace/broker/brokertest"
	"millrace/segment/batch"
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

// upgradeProducer is the ID that the producer in the archive was given.
const upgradeProducer = 0

// lastingBatch returns a batch of upgradeProducer with a timestamp in 2100, so that neither it nor its producer expires.
func lastingBatch(t *testing.T, sequence int32) []byte {
	b := batch.NewBuilder()
	b.Add(4102444800000, nil, []byte("v"))
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = upgradeProducer, 0, sequence
	return built(t, b)
}

// configValue returns the value that DescribeConfigs reports.
func configValue(c *brokertest.Conn, kind kmsg.ConfigResourceType, resource, key string) string {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version = 4
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: resource, ConfigNames: []string{key}}}
	if configs := c.Do(req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs; len(configs) == 1 && configs[0].Value != nil {
		return *configs[0].Value
	}
	return ""
}

// The archive has two log dirs of the last version without a metadata quorum: one after a clean stop, and one after
// kill -9 with records and metadata in the journal. Each got the same requests: create t with two partitions and
// segment.ms=123456789, create and delete the topic deleted, set the broker's log.retention.bytes to 987654321, get a
// producer ID, produce sequences 0 to 2 to t-0, and commit offset 2 for the group g.
func TestLogDirOfAVersionWithoutAQuorumKeepsEverything(t *testing.T) {
	for _, ending := range []string{"stopped", "killed"} {
		t.Run(ending, func(t *testing.T) {
			dir := filepath.Join(unzip(t, "testdata/before-quorum.zip"), ending)
			n := brokertest.New(t, []string{dir}, map[string]string{"auto.create.topics.enable": "false"})
			for next := int32(3); next < 5; next++ { // the second start reads the adopted metadata
				n.Restart(t)
				c := n.Dial(t)
				expectUpgradedMetadata(t, c)
				expectUpgradedProducer(t, c, next)
				findCoordinator(t, c, "g")
				if offset, _ := committedOffset(c, "g"); offset != 2 {
					t.Errorf("committed offset %d, want 2", offset)
				}
			}
			if lines := n.LogLines(); len(lines) > len(linesWith(n, "OUT_OF_ORDER_SEQUENCE_NUMBER")) {
				t.Errorf("warnings about more than the gaps in the sequence: %q", lines)
			}
		})
	}
}

func expectUpgradedMetadata(t *testing.T, c *brokertest.Conn) {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 9
	partitions := map[string]int{}
	for _, topic := range c.Do(req).(*kmsg.MetadataResponse).Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode == 0 && p.Leader == 1 {
				partitions[*topic.Topic]++
			}
		}
	}
	if len(partitions) != 2 || partitions["t"] != 2 || partitions["__consumer_offsets"] != 4 {
		t.Errorf("partitions with a leader: %v", partitions)
	}
	if v := configValue(c, kmsg.ConfigResourceTypeTopic, "t", "segment.ms"); v != "123456789" {
		t.Errorf("segment.ms is %q", v)
	}
	if v := configValue(c, kmsg.ConfigResourceTypeBroker, "1", "log.retention.bytes"); v != "987654321" {
		t.Errorf("log.retention.bytes is %q", v)
	}
}

// expectUpgradedProducer checks that t-0 has the producer's sequences below next, and appends that one.
func expectUpgradedProducer(t *testing.T, c *brokertest.Conn, next int32) {
	t.Helper()
	if p := produce(c, "t", lastingBatch(t, next+1)); p.ErrorCode != kerr.OutOfOrderSequenceNumber.Code {
		t.Errorf("a gap in the sequence: error %d, want OUT_OF_ORDER_SEQUENCE_NUMBER", p.ErrorCode)
	}
	for _, sequence := range []int32{next - 1, next} { // a retry and a new batch
		if p := produce(c, "t", lastingBatch(t, sequence)); p.ErrorCode != 0 || p.BaseOffset != int64(sequence) {
			t.Errorf("sequence %d: error %d, offset %d", sequence, p.ErrorCode, p.BaseOffset)
		}
	}
	if offsets, _ := fetchAll(t, c, "t", 1<<20); !slices.Equal(offsets, []int64{0, 1, 2, 3, 4}[:next+1]) {
		t.Errorf("offsets %v, want 0 to %d", offsets, next)
	}
	if r := c.Do(kmsg.NewPtrInitProducerIDRequest()).(*kmsg.InitProducerIDResponse); r.ErrorCode != 0 || r.ProducerID <= upgradeProducer {
		t.Errorf("a new producer: error %d, ID %d", r.ErrorCode, r.ProducerID)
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
