package data

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/segment"
	"millrace/segment/batch"
)

// describeFetch returns a line for each batch that a client gets from an offset on.
func describeFetch(t *testing.T, f *fixture, topic string, offset int64) (batches []string) {
	t.Helper()
	op := fetchFromStart(f, &server.Conn{}, topic)
	op.entries[0].fetch.fetchOffset = offset
	_ = op.collect(true)
	defer op.releaseRanges()
	op.skipHiddenEnds()
	size := 0
	_, err := segment.EachBatch(nil, op.ranges, offset, func(b batch.Batch) error {
		size += len(b)
		if _, isMarker := b.Marker(); isMarker && b.BaseOffset() < offset {
			batches = append(batches, fmt.Sprint("skip to ", b.NextOffset()))
		} else {
			batches = append(batches, fmt.Sprintf("last=%d records=%d control=%t", b.LastOffset(), b.Count(), b.IsControl()))
		}
		if want := op.entries[0].partition.LeaderEpoch(); b.LeaderEpoch() != want {
			t.Errorf("got leader epoch %d, want %d", b.LeaderEpoch(), want)
		}
		return nil
	})
	if e := op.entries[0]; err != nil || e.errorCode != 0 || e.bytes != size || op.bytes != size {
		t.Fatalf("%v, error code %d, batches of %d bytes in an entry of %d and a response of %d", err, e.errorCode, size, e.bytes, op.bytes)
	}
	return batches
}

func TestAClientIsMovedPastHiddenRecordsAtTheEndOfAPartition(t *testing.T) {
	f := newFixture(t, nil)
	fillShards(t, f, true, 2, 5) // the filter shows none of them
	if got, want := describeFetch(t, f, "t", 0), []string{"skip to 10"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAClientNeverGetsOnlyEmptyBatches(t *testing.T) {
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
	check := func(offset int64, want ...string) {
		t.Helper()
		if got := describeFetch(t, f, "t", offset); !slices.Equal(got, want) {
			t.Errorf("got %q from offset %d, want %q", got, offset, want)
		}
	}
	store(batch.Filler(nil, 0, 2, p.LeaderEpoch()))
	store(batch.Filler(nil, 3, 5, p.LeaderEpoch()))
	check(0, "skip to 6")
	check(4, "skip to 6")

	w := batch.NewBuilder()
	w.BaseOffset = 6
	w.Add(1, nil, make([]byte, 54))
	b, err := w.Build(nil)
	if err != nil || len(b) != 2*batch.HeaderSize {
		t.Fatalf("built %d bytes, want the size of two empty batches: %v", len(b), err)
	}
	store(b)
	check(3, "last=6 records=1 control=false")
	check(6, "last=6 records=1 control=false")

	// Compaction has emptied the batch of an aborted transaction, and kept its marker.
	store(batch.Filler(nil, 7, 8, p.LeaderEpoch()))
	marker := batch.Marker{ProducerID: 1}.Batch(1)
	marker.SetBaseOffset(9)
	store(marker)
	check(7, "skip to 9")
	check(9, "last=9 records=1 control=true")
	store(batch.Filler(nil, 10, 10, p.LeaderEpoch()))
	check(7, "skip to 11")
	check(9, "skip to 11")
}

// Given an empty batch at the end of a response, or two in a row, kafka-go begins again at offset 1 or panics.
func TestAClientGetsAllRecordsAndNoEmptyBatchAndReachesTheEnd(t *testing.T) {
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
		for offset := range end {
			var want []string
			for i := offset; i < end; i++ {
				if kinds[i] == "record" {
					want = append(want, fmt.Sprintf("last=%d records=1 control=false", i))
				}
			}
			if want == nil {
				want = []string{fmt.Sprint("skip to ", end)}
			}
			if got := describeFetch(t, f, topic, offset); !slices.Equal(got, want) {
				rt.Fatalf("got %q from offset %d, want %q", got, offset, want)
			}
		}
	})
}
