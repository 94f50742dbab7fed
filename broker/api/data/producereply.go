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

// produceThrottleVersion is the first version of Produce whose clients wait for throttle_time_ms themselves (KIP-219).
const produceThrottleVersion = 6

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
				res.addErrorDetails(&p)
			}
			if res.err == kerr.NotLeaderForPartition.Code && op.r.Header.APIVersion >= produceHintMinVersion {
				p.CurrentLeader = op.leaderHint(&hints, t, p.Index)
			}
			w.Partition(&p)
			slot++
		}
		w.EndTopic()
	}
	clientWaits := op.r.Header.APIVersion >= produceThrottleVersion
	buf.B = w.End(op.r.ThrottleMs(clientWaits), hints.Nodes)
	return server.PooledPart(buf, 0 /* from */)
}

// leaderHint returns the leader to which the client should send instead (KIP-951), and adds its address to hints. It returns
// nil if the partition is unknown, if the client cannot reach its leader, or if the metadata names this broker as the leader.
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
// For some errors it also records the log start offset, as Kafka does. Kafka returns that offset only with errors that it
// detects during the append itself, and not with storage errors.
func (res *produceResult) refuse(p *replication.Partition, err error) {
	res.err, res.cause = ErrorCode(err), err
	if res.message == "" {
		res.message = err.Error()
	}
	// Kafka detects the following errors before the append, so they get no log start offset. They share their codes with
	// errors that do get one, so this switch tests the error itself instead of its code.
	switch {
	case err == kerr.UnsupportedCompressionType, // the request version is too old for the codec
		err == kerr.InvalidProducerEpoch, err == kerr.InvalidTxnState, // from the verification of a transaction (producetxn.go)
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

// addErrorDetails copies the error message and the per-record errors (KIP-467) into the partition's response.
func (res *produceResult) addErrorDetails(p *wire.ProducePartitionResponse) {
	if res.message != "" {
		p.ErrorMessage = &res.message
	}
	for i := range res.recordErrors {
		e := &res.recordErrors[i]
		p.RecordErrors = append(p.RecordErrors, wire.RecordError{BatchIndex: int32(e.Index), Message: &e.Message})
	}
}
