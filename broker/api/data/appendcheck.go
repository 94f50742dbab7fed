package data

import (
	"context"
	"errors"
	"time"

	"millrace/broker/base/config"
	"millrace/segment/batch"
)

// An AppendCheck returns the rules for one batch that a client has produced. Batches that a broker writes are not checked.
//
// Produce calls every check for every batch, on many goroutines and usually on an event loop. A check must therefore not block, and
// must return Rules{} at once for a topic that does not use it. It may be called again for the same batch. For example:
//
//	func requireKey(a data.Append) data.Rules {
//		if !strings.HasPrefix(a.Topic, "keyed-") {
//			return data.Rules{}
//		}
//		return data.Rules{Record: func(r batch.Record) error {
//			if r.Key == nil {
//				return fmt.Errorf("%w: the record at batch index %d has no key", batch.ErrInvalidRecord, r.OffsetDelta)
//			}
//			return nil
//		}}
//	}
type AppendCheck func(Append) Rules

// Append describes a produced batch.
type Append struct {
	Topic   string
	Config  *config.Topic
	Arrived time.Time
}

// Rules are what one check demands of one batch. Every field is optional, and most checks need only Record. The rules apply
// in the order of the fields, on one goroutine at a time. Only Await may block.
//
// If a rule returns an error, the producer gets the error's text, and the Kafka error code to which ErrorCode maps the error.
// The text is also written to the server log, where records must not appear. If the text may quote a record, give the error
// a method Redacted() string, whose result is logged instead.
type Rules struct {
	// Refusal, if not nil, is the error with which the batch is refused without being read.
	Refusal error
	// Slow says that the functions below take too long for an event loop, so they are called on another goroutine.
	Slow bool
	// LimitMemory is for a check whose Record function needs much memory. If it is set, the check runs in one of the node's
	// decompression slots, whose fixed number bounds the processors and the memory that such work takes. LimitMemory is
	// called before Record, with the number of bytes that Record may use. If Record needs more, it returns batch.ErrBomb,
	// and may then be called for all records again in a slot with more memory.
	LimitMemory func(bytes int)
	// Headers is called for each record that has headers. The response lists every record for which it fails as invalid.
	Headers func(batch.Record) error
	// Record is called for each record in order, until it fails. The error for an invalid record wraps batch.ErrInvalidRecord.
	Record func(batch.Record) error
	// Await is called after Record has returned ErrPending. It waits for the missing information, such as a schema from the
	// registry. Record is then called for all records again. If Await fails, the producer is told to retry.
	Await func(context.Context) error
	// Accept is called with a valid batch, as the log would store it. It may change the batch header or refuse the batch.
	Accept func(b batch.Batch, nowMs int64) error
}

// ErrPending means that Rules.Record cannot decide before Rules.Await has returned.
var ErrPending = errors.New("the check of a record has to wait")
