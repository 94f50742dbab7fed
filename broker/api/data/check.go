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

// maxExplained bounds the per-record errors in one response. A batch of a few bytes can have a hundred of them, and a
// request can have a hundred thousand such batches.
const maxExplained = 1000

// maxAbandonedWork is how long a request with acks=0 may decompress once its client has gone. Such a client closes its
// connection as soon as it has sent its last request, and expects the records to be stored.
const maxAbandonedWork = time.Second

// chargeChecks charges the decompression of the request's batches to its client.
func (op *produceOp) chargeChecks() {
	ctx := op.r.Conn.Context()
	if op.req.Acks == 0 {
		ctx = context.Background()
	}
	op.checker.ChargeTo(ctx, op.r.Client())
}

// check returns the batch to append for one partition, and adds the errors of its records to res.
func (op *produceOp) check(t *replica.Topic, in *wire.ProducePartition, res *produceResult) (batch.Batch, error) {
	if in.Null {
		return nil, fmt.Errorf("%w: no records", batch.ErrInvalidRecord)
	}
	if op.checker.Busy() > maxAbandonedWork && op.r.Conn.Closed() {
		return nil, context.Canceled
	}
	if err := op.checkSize(t, in.Records); err != nil {
		return nil, err
	}
	b, errs, err := op.checker.FromClient(in.Records, op.r, op.mayBlock)
	if op.explained += len(errs); op.explained <= maxExplained {
		res.records = errs
	}
	if err == nil && len(b) > len(in.Records) { // converted to another codec
		err = op.checkSize(t, b)
	}
	return b, err
}

// smallBatchBytes is a size that the memory of any node allows.
const smallBatchBytes = 2 << 20

// checkSize refuses a batch that is too large for the memory of a broker. It also refuses a batch of which only the header is
// left, because the server dropped its records from an oversized request (see wire.ProduceShortener).
func (op *produceOp) checkSize(t *replica.Topic, b batch.Batch) error {
	dropped := op.r.Shortened != nil && len(b) == batch.HeaderSize
	if !dropped && len(b) <= smallBatchBytes {
		return nil
	}
	size := len(b)
	most := min(int(op.s.opts.Metadata.Image().MaxBatchBytes()), maxBytes(t.Config()))
	if dropped {
		size = b.Size() // as the client sent it
		most = min(most, op.r.Shortened.Limit-wire.ProduceOverheadBytes)
	}
	switch {
	case size > most:
		return fmt.Errorf("%w: %d bytes, but max.message.bytes and the brokers' memory allow %d", batch.ErrTooLarge, size, most)
	case dropped: // every client retries this error, and then without the batches that were stored
		return fmt.Errorf("%w: the request exceeds socket.request.max.bytes; send this batch again", kerr.NotEnoughReplicas)
	}
	return nil
}
