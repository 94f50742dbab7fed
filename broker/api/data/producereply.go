package data

import (
	"errors"
	"slices"

	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/valyala/bytebufferpool"
)

// produceWaitsSince is the first version whose clients wait for throttle_time_ms themselves (KIP-219).
const produceWaitsSince = 6

// encode builds the Produce response from the results.
func (op *produceOp) encode() server.Part {
	buf := bytebufferpool.Get()
	var w wire.ProduceResponse
	w.Reset(buf.B, op.r.Header.APIVersion, op.r.Header.CorrelationID)
	// As in Kafka, the response leaves out topics without partitions.
	op.req.Topics = slices.DeleteFunc(op.req.Topics, func(t wire.ProduceTopic) bool { return len(t.Partitions) == 0 })
	w.BeginTopics(len(op.req.Topics))
	var hints LeaderHints
	slot := 0 // op.results has the partitions of all topics, in request order
	for i := range op.req.Topics {
		t := &op.req.Topics[i]
		w.BeginTopic(t.Name, t.TopicID, len(t.Partitions))
		for j := range t.Partitions {
			res := &op.results[slot]
			p := wire.ProducePartitionResponse{
				Index:           t.Partitions[j].Index,
				ErrorCode:       res.err,
				BaseOffset:      res.baseOffset,
				LogAppendTimeMs: res.appendTimeMs,
				LogStartOffset:  res.logStart,
			}
			if res.err != 0 {
				res.explain(&p)
			}
			if res.err == kerr.NotLeaderForPartition.Code && op.r.Header.APIVersion >= produceHintSince {
				p.CurrentLeader = op.leaderHint(&hints, t, p.Index)
			}
			w.Partition(&p)
			slot++
		}
		w.EndTopic()
	}
	clientWaits := op.r.Header.APIVersion >= produceWaitsSince
	buf.B = w.End(op.r.ThrottleMs(clientWaits), hints.Nodes)
	return server.PooledPart(buf, 0 /* from */)
}

// leaderHint returns the leader of a partition if that is another broker, and otherwise nil.
func (op *produceOp) leaderHint(hints *LeaderHints, requested *wire.ProduceTopic, index int32) *wire.LeaderHint {
	im := op.s.opts.Metadata.Image()
	p := op.partitionIn(im, requested, index)
	if p == nil || p.Leader == im.NodeID {
		return nil
	}
	return hints.Add(im, p, op.r.Conn.Listener())
}

// refuse records that a batch for p was not appended because of err.
//
// Whether the response has the log start offset follows Kafka, which includes it only for errors that it detects during
// the append itself, and not for storage errors.
func (res *produceResult) refuse(p *replication.Partition, err error) {
	res.err, res.cause = ErrorCode(err), err
	if res.message == "" {
		res.message = err.Error()
	}
	// Kafka detects these errors before the append, so they get no log start offset. They must be picked out by their
	// cause, because their codes are in the list below.
	switch {
	case err == kerr.UnsupportedCompressionType, // the request version is too old for the codec
		err == kerr.InvalidProducerEpoch, err == kerr.InvalidTxnState, // from verification
		errors.Is(err, batch.ErrNotOneBatch), errors.Is(err, batch.ErrUnsupportedMagic):
		return
	}
	// Kafka detects the remaining errors with these codes during the append.
	switch res.err {
	case kerr.InvalidRecord.Code, kerr.InvalidTimestamp.Code, kerr.UnsupportedCompressionType.Code,
		kerr.OutOfOrderSequenceNumber.Code, kerr.InvalidProducerEpoch.Code, kerr.InvalidTxnState.Code:
		res.logStart = p.LogStartOffset()
	}
}

// explain adds the error message and the per-record errors (KIP-467).
func (res *produceResult) explain(p *wire.ProducePartitionResponse) {
	if res.message != "" {
		p.ErrorMessage = &res.message
	}
	for i := range res.records {
		e := &res.records[i]
		p.RecordErrors = append(p.RecordErrors, wire.RecordError{BatchIndex: int32(e.Index), Message: &e.Message})
	}
}
