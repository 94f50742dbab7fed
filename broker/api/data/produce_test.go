package data

import (
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/segment"
	"millrace/segment/batch"
)

func oneRecord(t *testing.T, value string) batch.Batch {
	t.Helper()
	w := batch.NewBuilder()
	w.Add(time.Now().UnixMilli(), nil, []byte(value))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// If a producer's first batch were refused, its retry would arrive after the second batch.
func TestABatchForATopicThatIsBeingCreatedWaitsForIt(t *testing.T) {
	waitsForCreation(t, newFixture(t, nil))
}

func TestABatchForAPartitionThatIsBeingAddedWaitsForIt(t *testing.T) {
	f := newFixture(t, nil)
	f.publish(t, "t", 1)()
	waitsForCreation(t, f)
}

// waitsForCreation sends a batch for a partition that is in the metadata but has not been opened.
func waitsForCreation(t *testing.T, f *fixture) {
	apply := f.publish(t, "t", 2)
	op := &produceOp{s: f.Service, checker: f.newCheckSession(), r: &server.Request{Header: wire.RequestHeader{APIVersion: 9}, Arrived: time.Now().Add(time.Hour)}}
	op.req = wire.ProduceRequest{Acks: -1, TimeoutMs: 60_000, Topics: []wire.ProduceTopic{
		{Name: []byte("t"), Partitions: []wire.ProducePartition{{Index: 1, Records: oneRecord(t, "first")}}},
	}}
	op.begin()
	if op.appendAll() {
		t.Fatalf("answered with %d on an event loop", op.results[0].err)
	}
	answered := make(chan bool, 1)
	go func() {
		op.mayBlock = true
		answered <- op.appendAll()
	}()
	select {
	case <-answered:
		t.Fatal("answered before the topic was there")
	case <-time.After(20 * time.Millisecond):
	}
	apply()
	if !<-answered || op.results[0].err != 0 {
		t.Errorf("not appended: error %d", op.results[0].err)
	}
}

// A batch of a few bytes can have a hundred records with an error each.
func TestTheErrorsOfARequestAreBounded(t *testing.T) {
	runtest.SkipIfShort(t)
	w := batch.NewBuilder()
	for range 100 {
		w.Add(time.Now().Add(2*time.Hour).UnixMilli(), nil, nil)
	}
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, nil)
	f.publish(t, "t", 1)()
	op := &produceOp{s: f.Service, checker: f.newCheckSession(), r: &server.Request{Header: wire.RequestHeader{APIVersion: 9}}}
	if err := op.checkWritable(f.opts.Replicas.Topic([]byte("t"))); err != nil {
		t.Fatal(err)
	}
	told := 0
	for range 5000 {
		var res produceResult
		if _, err := op.check(f.opts.Replicas.Topic([]byte("t")), &wire.ProducePartition{Records: b}, &res); err == nil {
			t.Fatal("accepted")
		}
		told += len(res.recordErrors)
	}
	if told == 0 || told > maxRecordErrors {
		t.Errorf("%d records are told of", told)
	}
}

// If a batch's partition is deleted while the batch waits for memory, the next partition must still get its own batch.
func TestABatchThatWaitedForMemoryIsNotAppendedToAnotherPartition(t *testing.T) {
	f := newFixture(t, nil)
	f.publish(t, "there", 1)()
	s, p := f.Service, f.opts.Replicas.Partition("there", 0)

	one := func(topic, value string) wire.ProduceTopic {
		return wire.ProduceTopic{Name: []byte(topic), Partitions: []wire.ProducePartition{{Records: oneRecord(t, value)}}}
	}
	op := &produceOp{s: s, checker: s.newCheckSession(), r: &server.Request{Header: wire.RequestHeader{APIVersion: 9}}, mayBlock: true}
	op.req = wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceTopic{one("deleted", "lost"), one("there", "own")}}
	op.begin()
	op.checked = checkedBatch{0, batch.Batch(op.req.Topics[0].Partitions[0].Records)}
	op.pending.Add(1) // keeps the op from sending a response
	if !op.appendAll() {
		t.Fatal("waits")
	}
	for p.HighWatermark() < 1 {
		time.Sleep(time.Millisecond)
	}
	err := p.Batches(segment.BatchOptions{Offset: p.LogStartOffset(), UpTo: p.HighWatermark()}, func(b batch.Batch) error {
		return batch.ForEach(b, 1<<20, func(r *batch.Record) error {
			if string(r.Value) != "own" {
				t.Errorf("partition has %q", r.Value)
			}
			return nil
		})
	})
	if err != nil || p.LogEndOffset() != 1 {
		t.Errorf("log end offset %d, %v", p.LogEndOffset(), err)
	}
}
