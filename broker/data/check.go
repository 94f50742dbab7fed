package data

import (
	"context"
	"fmt"
	"time"

	"millrace/broker/decompress"
	"millrace/broker/replica"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/segment/batch"
)

// Checker validates the records for one partition, and returns the batch to append. It may modify the records.
type Checker interface {
	// FromClient checks records of the request r. If slot is nil, it returns segment.ErrWouldBlock, without
	// having changed the records, for work that an event loop must not do. The caller must release the slot when it has
	// appended the batch.
	FromClient(t *replica.Topic, records []byte, r *server.Request, slot *decompress.Slot) (batch.Batch, []batch.RecordError, error)
	// FromBroker checks records that a broker has built. It may block.
	FromBroker(t *replica.Topic, records []byte, slot *decompress.Slot) (batch.Batch, error)
}

// maxExplained bounds the per-record errors in one response. A batch of a few bytes can have a hundred of them, and a
// request can have a hundred thousand such batches.
const maxExplained = 1000

// maxAbandonedWork is how long a request with acks=0 may decompress once its client has gone. Such a client closes its
// connection as soon as it has sent its last request, and expects the records to be stored.
const maxAbandonedWork = time.Second

// newSlot returns the slot for the request's batches.
func (op *produceOp) newSlot() decompress.Slot {
	ctx := op.r.Conn.Context()
	if op.req.Acks == 0 {
		ctx = context.Background()
	}
	return op.s.slots.For(ctx, op.r.Client())
}

// check returns the batch to append for one partition, and adds the errors of its records to res.
func (op *produceOp) check(t *replica.Topic, in *wire.ProducePartition, res *produceResult) (batch.Batch, error) {
	if in.Null {
		return nil, fmt.Errorf("%w: no records", batch.ErrInvalidRecord)
	}
	var slot *decompress.Slot
	if op.mayBlock {
		slot = &op.slot
	}
	if op.slot.Busy() > maxAbandonedWork && op.r.Conn.Closed() {
		return nil, context.Canceled
	}
	b, errs, err := op.s.checker.FromClient(t, in.Records, op.r, slot)
	if op.explained += len(errs); op.explained <= maxExplained {
		res.records = errs
	}
	return b, err
}
