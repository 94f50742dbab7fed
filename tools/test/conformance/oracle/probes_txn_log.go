package oracle

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Transactions as a partition sees them: Produce, WriteTxnMarkers and reads with read_committed.

func txnLogProbes() []Probe {
	return slices.Concat(
		inBothProtocols("commit-and-abort", func(_ *Run, p *txnProducer) {
			for _, commit := range []bool{true, false} {
				p.write()
				p.noteLog("open")
				p.end(commit)
				p.noteLog(fmt.Sprint("commit ", commit))
			}
		}),
		inBothProtocols("produce-sequences", produceSequences),
		inBothProtocols("produce-bad", produceBad),
		inBothProtocols("produce-late", produceLate),
		inBothProtocols("produce-several", produceSeveral),
		inBothProtocols("markers", writeMarkers),
		[]Probe{
			txnProbe("produce-versions", txnV1, func(r *Run, p *txnProducer) {
				p.write()
				for v := int16(3); v <= 13; v++ {
					req := p.produceRequest(0)
					req.Topics[0].TopicID = r.topicID(p.topic)
					r.askAny(fmt.Sprint("v", v), v, req)
					p.seq += 2
				}
			}),
			txnProbe("markers-bad", txnV1, writeBadMarkers),
			txnProbe("fetch", txnV2, fetchCommitted),
			txnProbe("fetch-waits", txnV2, fetchWaitsForMarker),
			txnProbe("list-offsets", txnV2, listCommittedOffsets),
			txnProbe("delete-records", txnV2, deleteOpenRecords),
		},
	)
}

func produceSequences(r *Run, p *txnProducer) {
	try := func(label string, seq int32) {
		q := *p
		q.seq = seq
		r.askAny(label, p.produce, q.produceRequest(0))
	}
	r.put(p.topic, plain(1)) // a partition that was never written accepts only sequence 0
	r.askAny("add", 3, p.addRequest(0))
	try("first above 0", 5)
	p.noteProducers("first above 0", p.topic, 0)
	p.restart()
	p.write()
	try("repeated", 0)
	try("gap", 7)
	p.end(true)
	r.askAny("add", 3, p.addRequest(0))
	try("next transaction, gap", 7)
	try("next transaction, continued", 2)
	try("next transaction, from 0", 0)
	p.noteLog("then")
}

func produceBad(r *Run, p *txnProducer) {
	marker := []kmsg.Record{{Key: []byte{0, 0, 0, 1}, Value: make([]byte, 6)}}
	try := func(when string) {
		for _, c := range []struct {
			name string
			b    batch
		}{
			{"control", batch{records: marker, attributes: transactionalBit | controlBit, producer: &p.producer}},
			{"control without sequence", batch{records: marker, attributes: transactionalBit | controlBit, producer: &producer{p.id, p.epoch, -1}}},
			{"control only", batch{records: marker, attributes: controlBit}},
			{"no sequence", batch{records: values(1), attributes: transactionalBit, producer: &producer{p.id, p.epoch, -1}}},
		} {
			r.askAny(when+", "+c.name, p.produce, p.produceBatch(0, c.b))
		}
		req := p.produceRequest(0)
		req.TransactionID = nil
		r.askAny(when+", no transactional id", p.produce, req)
		r.askAny(when+", unknown partition", p.produce, p.produceRequest(9))
		p.noteState(when)
	}
	try("before")
	p = p.another("y") // Kafka remembers the lowest sequence that it rejected, and then rejects higher ones
	p.write()
	try("inside")
	idempotent := p.produceBatch(0, batch{records: values(1), producer: &p.producer})
	r.askAny("idempotent batch", p.produce, idempotent)
	idempotent.TransactionID = nil
	r.askAny("idempotent batch and request", p.produce, idempotent)
	r.askAny("idempotent batch, next epoch", p.produce, p.produceBatch(0, batch{records: values(1), producer: &p.shifted(1).producer}))
	r.askAny("plain batch", p.produce, p.produceBatch(0, batch{records: values(1)}))
	r.askAny("no producer id", p.produce, p.produceBatch(1, batch{records: values(1), attributes: transactionalBit}))
	misnamed := *p
	misnamed.txnID = r.Name("unknown")
	r.askAny("unknown transactional id, open partition", p.produce, misnamed.produceRequest(0))
	p.noteLog("then")
}

// produceLate sends batches of a transaction after its end.
func produceLate(r *Run, p *txnProducer) {
	repeated := *p
	p.write()
	late := *p
	p.end(false)
	try := func(when string) {
		r.askAny(when+", late", p.produce, late.produceRequest(0))
		r.askAny(when+", other partition", p.produce, repeated.produceRequest(1))
		p.noteState(when)
	}
	try("ended")
	p.write()
	try("in the next")
	p.end(true)
	r.askAny("repeated", p.produce, repeated.produceRequest(0))
	p.noteLog("then")
}

func produceSeveral(r *Run, p *txnProducer) {
	entry := func(q *txnProducer, partition int32) kmsg.ProduceRequestTopicPartition {
		return q.produceRequest(partition).Topics[0].Partitions[0]
	}
	req := p.produceRequest(0)
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, entry(p.stranger(), 1))
	r.askAny("two producers", p.produce, req)
	p.noteState("two producers")
	r.askAny("add", 3, p.addRequest(0))
	req.Topics[0].Partitions = []kmsg.ProduceRequestTopicPartition{entry(p, 0), entry(p, 1), entry(p, 9)}
	r.askAny("added, not added and unknown", p.produce, req)
	p.noteState("then")
	p.seq += 2
	req = p.produceRequest(0)
	req.Acks = 1
	r.askAny("acks 1", p.produce, req)
}

// writeMarkers ends transactions without their coordinator.
func writeMarkers(r *Run, first *txnProducer) {
	for v := range int16(2) {
		for _, delta := range []int16{-1, 0, 1} {
			label := fmt.Sprintf("v%d epoch%+d", v+1, delta)
			p := first.another(label)
			p.restart()
			p.write()
			r.askAny(label, v+1, p.shifted(delta).markerRequest(false, 5))
			r.askAny(label+", repeated", v+1, p.shifted(delta).markerRequest(false, 5))
			r.askAny(label+", reversed", v+1, p.shifted(delta).markerRequest(true, 5))
			r.askAny(label+", old coordinator", v+1, p.shifted(1).markerRequest(false, 4))
			r.askAny(label+", administrator", v+1, p.shifted(1).markerRequest(false, -1))
		}
	}
	r.askAny("log", 12, fetchFrom(first.topic, 0))
	first.noteProducers("then", first.topic, 0)
}

func writeBadMarkers(r *Run, p *txnProducer) {
	r.askVersions("unknown producer", 1, 2, p.stranger().markerRequest(true, 0))
	req := p.markerRequest(false, 0)
	req.Markers[0].Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{
		{Topic: p.topic, Partitions: []int32{1, 9}}, {Topic: r.Name("none"), Partitions: []int32{0}},
	}
	r.askVersions("unknown partitions", 1, 2, req)
	req.Markers[0].Topics = req.Markers[0].Topics[1:]
	r.askAny("only unknown partitions", 2, req)
	p.noteLog("then")
	p.producer = producer{id: -1, epoch: -1}
	r.askAny("no producer", 2, p.markerRequest(false, 0))
	r.askAny("end", 7, offsetsAt(p.topic, 0, -1))
}

// interleave writes this log, in which a and b have two records for each batch and the last transaction is open:
//
//	offset  0  2  4      5        6  8        9  11        12  14
//	        a  b  plain  a abort  a  b abort  b  a commit  a   plain
func interleave(a *txnProducer) (b *txnProducer) {
	b = a.another("b")
	a.write()
	b.write()
	a.r.put(a.topic, plain(1))
	a.end(false)
	a.write()
	b.end(false)
	b.write()
	a.end(true)
	a.write()
	a.r.put(a.topic, plain(1))
	return b
}

func fetchCommitted(r *Run, a *txnProducer) {
	b := interleave(a)
	req := committedFetch(a.topic, 4)
	req.Topics[0].TopicID = r.topicID(a.topic)
	r.askVersions("from 4", 4, 18, req)
	r.askAny("uncommitted", 12, fetchFrom(a.topic, 0))
	for _, offset := range []int64{0, 1, 5, 6, 8, 9, 10, 15, 16} {
		r.askAny(fmt.Sprint("from ", offset), 12, committedFetch(a.topic, offset))
	}
	req = committedFetch(a.topic, 0)
	req.Topics[0].Partitions[0].PartitionMaxBytes = 1
	r.askAny("one batch", 12, req)
	b.end(false)
	r.askAny("b ended", 12, committedFetch(a.topic, 9))
	a.end(true)
	r.askAny("a ended", 12, committedFetch(a.topic, 12))
}

func fetchWaitsForMarker(r *Run, p *txnProducer) {
	p.write()
	req := committedFetch(p.topic, 0)
	req.Version, req.MinBytes, req.MaxWaitMillis = 12, 1, 60_000
	c := r.Dial()
	frame, correlation := c.encode(req)
	c.Write(frame)
	p.write()
	r.outcome("while open", c, quiet)
	p.end(false)
	r.see("ended", receive[*kmsg.FetchResponse](r, c, "ended", req, correlation))
}

func listCommittedOffsets(r *Run, p *txnProducer) {
	r.put(p.topic, plain(1))
	p.write()
	r.put(p.topic, batch{records: values(1), firstMs: epochMs + 1000}.bytes())
	try := func(when string) {
		r.askVersions(when+" latest", 1, 11, committedOffsetsAt(p.topic, -1))
		r.askAny(when+" earliest", 11, committedOffsetsAt(p.topic, -2))
		r.askAny(when+" first time", 11, committedOffsetsAt(p.topic, epochMs))
		r.askAny(when+" later time", 11, committedOffsetsAt(p.topic, epochMs+500))
		// A marker has the largest timestamp, which comes from the broker's clock.
		for label, ms := range map[string]int64{" max timestamp": -3, " after the records": epochMs + 2000} {
			resp := send[*kmsg.ListOffsetsResponse](r, r.Conn(), when+label, 11, committedOffsetsAt(p.topic, ms))
			r.Note(when+label, resp.Topics[0].Partitions[0].Offset)
		}
	}
	try("open")
	p.end(false)
	try("aborted")
}

func deleteOpenRecords(r *Run, p *txnProducer) {
	p.write()
	p.write()
	r.askAny("delete", 2, deleteRecords(p.topic, 0, 2))
	r.askAny("open", 12, committedFetch(p.topic, 2))
	r.askAny("stable end", 7, committedOffsetsAt(p.topic, -1))
	p.noteProducers("open", p.topic, 0)
	p.end(false)
	r.askAny("aborted", 12, committedFetch(p.topic, 2))
}
