package data

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/node/replica"
	"millrace/net/wire"
	"millrace/segment/batch"
)

// This file has the checks of a produced batch that depend on the request or the broker: the size limits, and the limits on
// the work that one request may cause. op.checker (checksession.go) validates and converts the batch itself.

// maxRecordErrors bounds the per-record errors in one response. A batch of a few bytes can have a hundred of them, and a
// request can have a hundred thousand such batches.
const maxRecordErrors = 1000

// maxAbandonedWork limits the decompression that is done for a client that has gone. If the connection is closed and the
// request has already spent this long on decompression, the remaining batches fail. The limit is not 0 because of acks=0:
// such a client closes its connection as soon as it has sent its last request, and still expects the records to be stored.
const maxAbandonedWork = time.Second

// chargeChecksToClient makes the checks of the request's batches count against its client's share of the decompression
// slots, which limit how many batches the node decompresses at once. A wait for a slot ends when the connection closes,
// except with acks=0; see maxAbandonedWork.
func (op *produceOp) chargeChecksToClient() {
	ctx := op.r.Conn.Context()
	if op.req.Acks == 0 {
		ctx = context.Background()
	}
	op.checker.ChargeTo(ctx, op.r.Client())
}

// check validates the batch for one partition, and returns it in the form in which the log stores it. It stores the
// per-record errors in res, unless the response would then have more than maxRecordErrors. On an event loop it returns
// segment.ErrWouldBlock if the work must be done on another goroutine.
func (op *produceOp) check(t *replica.Topic, in *wire.ProducePartition, res *produceResult) (batch.Batch, error) {
	if in.Null {
		return nil, fmt.Errorf("%w: no records", batch.ErrInvalidRecord)
	}
	if spent := op.checker.SlotTime(); spent > maxAbandonedWork && op.r.Conn.Closed() {
		return nil, context.Canceled
	}
	if err := op.checkSize(t, in.Records); err != nil {
		return nil, err
	}
	b, errs, err := op.checker.FromClient(in.Records, op.r, op.mayBlock)
	op.recordErrors += len(errs)
	if op.recordErrors <= maxRecordErrors {
		res.recordErrors = errs
	}
	if err == nil && len(b) > len(in.Records) { // the conversion to another codec has enlarged the batch
		err = op.checkSize(t, b)
	}
	return b, err
}

// smallBatchBytes is a batch size that the memory of any node allows, so checkSize need not look up the limits for it.
const smallBatchBytes = 2 << 20

// checkSize refuses two kinds of batch:
//   - A batch above smallBatchBytes that exceeds max.message.bytes, or is too large for the memory of a broker. A smaller
//     batch is compared with max.message.bytes later, when it is validated.
//   - A batch whose records the server has dropped. If a Produce request exceeds socket.request.max.bytes, the server does
//     not close the connection. It cuts some batches down to their headers, and sets op.r.Shortened. If such a batch would
//     be accepted in a request of its own, the client is told to send it again. Otherwise the batch is too large.
func (op *produceOp) checkSize(t *replica.Topic, b batch.Batch) error {
	recordsDropped := op.r.Shortened != nil && len(b) == batch.HeaderSize
	if !recordsDropped && len(b) <= smallBatchBytes {
		return nil
	}
	size := len(b)
	limit := min(int(op.s.opts.Metadata.Image().MaxBatchBytes()), topicMaxMessageBytes(t.Config()))
	if recordsDropped {
		size = b.Size() // as the client sent it
		limit = min(limit, op.r.Shortened.Limit-wire.ProduceOverheadBytes)
	}
	switch {
	case size > limit:
		return fmt.Errorf("%w: %d bytes, but max.message.bytes and the brokers' memory allow %d", batch.ErrTooLarge, size, limit)
	case recordsDropped:
		// The code NOT_ENOUGH_REPLICAS is used because every client retries it.
		// The retry is smaller, because it lacks the batches that were stored.
		return fmt.Errorf("%w: the request exceeds socket.request.max.bytes; send this batch again", kerr.NotEnoughReplicas)
	}
	return nil
}
