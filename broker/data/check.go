package data

import (
	"context"
	"fmt"
	"time"

	"millrace/broker/replica"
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
	b, errs, err := op.checker.FromClient(t, in.Records, op.r, op.mayBlock)
	if op.explained += len(errs); op.explained <= maxExplained {
		res.records = errs
	}
	return b, err
}
