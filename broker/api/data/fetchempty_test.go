package data

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/segment"
	"millrace/segment/batch"
)

// describeFetch returns a line for each batch that a client library gets from an offset on.
func describeFetch(t *testing.T, f *fixture, software, topic string, offset int64) (batches []string) {
	t.Helper()
	conn := &server.Conn{}
	conn.SetSoftware(software, "1")
	op := fetchFromStart(f, conn, topic)
	op.entries[0].fetch.fetchOffset = offset
	_ = op.collect(true)
	defer op.release()
	op.addEmptyBatches()
	size := 0
	_, err := segment.EachBatch(nil, op.ranges, offset, func(b batch.Batch) error {
		size += len(b)
		batches = append(batches, fmt.Sprintf("last=%d records=%d control=%t", b.LastOffset(), b.Count(), b.IsControl()))
		if want := op.entries[0].partition.LeaderEpoch(); b.LeaderEpoch() != want {
			t.Errorf("%s got leader epoch %d, want %d", software, b.LeaderEpoch(), want)
		}
		return nil
	})
	if e := op.entries[0]; err != nil || e.err != 0 || e.bytes != size || op.bytes != size {
		t.Fatalf("%s: %v, error code %d, batches of %d bytes in an entry of %d and a response of %d", software, err, e.err, size, e.bytes, op.bytes)
	}
	return batches
}

func TestOnlyLibrdkafkaIsMovedPastHiddenRecordsWithAControlBatch(t *testing.T) {
	f := newFixture(t, nil)
	fillShards(t, f, true, 2, 5) // the filter shows none of them
	for software, want := range map[string][]string{
		"librdkafka":             {"last=9 records=0 control=true"},
		"confluent-kafka-python": {"last=9 records=0 control=true"},
		"apache-kafka-java":      {"last=9 records=0 control=false"},
		"kgo":                    {"last=9 records=0 control=false"},
		"kafka-python":           nil,
	} {
		if got := describeFetch(t, f, software, "t", 0); !slices.Equal(got, want) {
			t.Errorf("%s got %q, want %q", software, got, want)
		}
	}
}

func TestLibrdkafkaGetsAControlBatchInPlaceOfOnlyEmptyBatches(t *testing.T) {
	f := newFixture(t, nil)
	f.publish(t, "t", 1)()
	p, err := f.opts.Replicas.Lookup("t", 0)
	if err != nil {
		t.Fatal(err)
	}
	store := func(b batch.Batch) {
		t.Helper()
		if err := p.AppendCopies(b, p.LeaderEpoch(), time.Minute); err != nil {
			t.Fatal(err)
		}
		if err := p.AwaitHighWatermark(t.Context(), p.LeaderEpoch(), b.NextOffset()); err != nil {
			t.Fatal(err)
		}
	}
	check := func(software string, offset int64, want ...string) {
		t.Helper()
		if got := describeFetch(t, f, software, "t", offset); !slices.Equal(got, want) {
			t.Errorf("%s got %q from offset %d, want %q", software, got, offset, want)
		}
	}
	store(batch.Filler(nil, 0, 2, p.LeaderEpoch()))
	store(batch.Filler(nil, 3, 5, p.LeaderEpoch()))
	check("librdkafka", 0, "last=5 records=0 control=true")
	check("librdkafka", 4, "last=5 records=0 control=true")
	check("kgo", 0, "last=2 records=0 control=false", "last=5 records=0 control=false")

	w := batch.NewBuilder()
	w.BaseOffset = 6
	w.Add(1, nil, make([]byte, 54))
	b, err := w.Build(nil)
	if err != nil || len(b) != 2*batch.HeaderSize {
		t.Fatalf("built %d bytes, want the size of two empty batches: %v", len(b), err)
	}
	store(b)
	check("librdkafka", 3, "last=6 records=1 control=false")
	check("librdkafka", 6, "last=6 records=1 control=false")
}

// Given an empty batch at the end of a response, or two in a row, kafka-go begins again at offset 1 or panics.
func TestEveryClientGetsAllRecordsAndNoBatchThatItCannotHandle(t *testing.T) {
	f, topics := newFixture(t, nil), 0
	rapid.Check(t, func(rt *rapid.T) {
		topics++
		topic := fmt.Sprint("t", topics)
		id, only := meta.NewID(), []int32{1}
		f.commit(t, &meta.TopicRecord{Name: topic, ID: id}, &meta.PartitionRecord{TopicID: id, Replicas: only, ISR: only, Leader: 1})()
		p, err := f.opts.Replicas.Lookup(topic, 0)
		if err != nil {
			rt.Fatal(err)
		}
		kinds := rapid.SliceOfN(rapid.SampledFrom([]string{"record", "filler", "marker"}), 1, 8).Draw(rt, "batches")
		var stored []byte
		for offset, kind := range kinds {
			w := batch.NewBuilder()
			w.Add(1, nil, []byte("value"))
			b, _ := w.Build(nil)
			if kind == "filler" {
				b = batch.Filler(nil, 0, 0, 0)
			} else if kind == "marker" {
				b = batch.ResetMarker(1)
			}
			b.SetBaseOffset(int64(offset))
			stored = append(stored, b...)
		}
		end := int64(len(kinds))
		err = errors.Join(p.AppendCopies(stored, p.LeaderEpoch(), time.Minute), p.AwaitHighWatermark(t.Context(), p.LeaderEpoch(), end))
		if err != nil {
			rt.Fatal(err)
		}
		for software, movesToEnd := range map[string]bool{"": false, "kgo": true, "librdkafka": true} {
			for offset := range end {
				var want []string
				for i := offset; i < end; i++ {
					if kinds[i] == "record" {
						want = append(want, fmt.Sprintf("last=%d records=1 control=false", i))
					}
				}
				got := describeFetch(t, f, software, topic, offset)
				isSkipped := func(b string) bool { return movesToEnd && strings.Contains(b, "records=0") }
				records := slices.DeleteFunc(slices.Clone(got), isSkipped)
				if !slices.Equal(records, want) {
					rt.Fatalf("%q got %q from offset %d, want %q", software, got, offset, want)
				}
				if movesToEnd && len(want) == 0 && (len(got) == 0 || !strings.HasPrefix(got[len(got)-1], fmt.Sprintf("last=%d ", end-1))) {
					rt.Fatalf("%q got %q from offset %d, which does not move it to the end", software, got, offset)
				}
			}
		}
	})
}
