package data

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/node/replica"
	"millrace/segment"
)

// rejectionReason is one value of the label "reason" of the metric rejected_batches_total. A reason matches a rejected
// batch either by cause, the Go error of the append, or by the protocol error code that the producer got. Causes tell apart
// the failures that share a code but not a remedy, such as a full disk and a failed one.
type rejectionReason struct {
	name  string
	cause error
	codes []*kerr.Error
}

// rejectionReasons is searched in order. The last reason is for the batches that no other reason matches.
var rejectionReasons = [...]rejectionReason{
	{name: "disk full", cause: segment.ErrNoSpace},
	{name: "queue full", cause: replica.ErrQueueFull},
	{name: "memory full", cause: segment.ErrBusy},
	{name: "storage error", codes: []*kerr.Error{kerr.KafkaStorageError}},
	{name: "timed out", codes: []*kerr.Error{kerr.RequestTimedOut}},
	{name: "not leader", codes: []*kerr.Error{kerr.NotLeaderForPartition}},
	{name: "not enough replicas", codes: []*kerr.Error{kerr.NotEnoughReplicas}},
	{name: "unknown partition", codes: []*kerr.Error{kerr.UnknownTopicOrPartition, kerr.UnknownTopicID}},
	{name: "not authorized", codes: []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed, kerr.InvalidTopicException}},
	{name: "too large", codes: []*kerr.Error{kerr.MessageTooLarge, kerr.RecordListTooLarge}},
	{name: "corrupt", codes: []*kerr.Error{kerr.CorruptMessage}},
	{name: "invalid record", codes: []*kerr.Error{kerr.InvalidRecord, kerr.UnsupportedCompressionType}},
	{name: "invalid timestamp", codes: []*kerr.Error{kerr.InvalidTimestamp}},
	{name: "out of order", codes: []*kerr.Error{kerr.OutOfOrderSequenceNumber}},
	{name: "producer fenced", codes: []*kerr.Error{kerr.InvalidProducerEpoch, kerr.ProducerFenced}},
	{name: "transaction", codes: []*kerr.Error{kerr.InvalidTxnState, kerr.InvalidProducerIDMapping, kerr.ConcurrentTransactions, kerr.TransactionAbortable}},
	{name: "other"},
}

// rejectionCounts counts the rejected batches by reason. It is indexed like rejectionReasons.
type rejectionCounts [len(rejectionReasons)]atomic.Int64

// add counts a batch that was refused with an error code. cause may be nil.
func (c *rejectionCounts) add(code int16, cause error) {
	i := slices.IndexFunc(rejectionReasons[:], func(r rejectionReason) bool {
		hasCause := r.cause != nil && errors.Is(cause, r.cause)
		return hasCause || slices.ContainsFunc(r.codes, func(e *kerr.Error) bool { return e.Code == code })
	})
	if i < 0 {
		i = len(c) - 1 // "other"
	}
	c[i].Add(1)
}

// emit reports each reason for which a produced batch can be rejected, with the number of such batches since startup.
func (c *rejectionCounts) emit(emit func(float64, ...string)) {
	for i := range c {
		emit(float64(c[i].Load()), rejectionReasons[i].name)
	}
}
