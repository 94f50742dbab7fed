package data

import (
	"errors"

	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/server"
	"millrace/net/wire"
)

// BadRequestLog is told about refused requests so that it can log them. Its methods are called before the reply, often
// on an event loop, and must not block.
type BadRequestLog interface {
	// Malformed reports a request that could not be decoded.
	Malformed(r *server.Request, err error)
	// BatchRejected reports a produced batch that is answered with an error code. reason may be empty.
	BatchRejected(r *server.Request, topic string, partition int32, code int16, reason string)
}

// confidentialError is an error whose text may quote a record. Records must not appear in the server log, so the result of
// Redacted is logged instead.
type confidentialError interface {
	error
	Redacted() string
}

// logRejected reports a rejected batch to the BadRequestLog. topic is nil if the requested topic does not exist.
func (op *produceOp) logRejected(topic *replica.Topic, requested *wire.ProduceTopic, partition int32, res *produceResult) {
	var name string
	switch {
	case topic != nil:
		name = topic.Name()
	case op.r.Header.APIVersion >= 13: // the request has only the topic's ID
		name = meta.ID(requested.TopicID).String()
	default:
		name = string(requested.Name)
	}
	reason := res.message
	if confidential, ok := errors.AsType[confidentialError](res.cause); ok {
		reason = confidential.Redacted()
	} else if len(res.recordErrors) > 0 { // individual records are invalid; log the first record's error
		reason = res.recordErrors[0].Message
	}
	op.s.opts.BadRequests.BatchRejected(op.r, name, partition, res.err, reason)
}
