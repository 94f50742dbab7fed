package data

import (
	"cmp"
	"context"
	"errors"

	"millrace/broker/node/replica"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
)

// errorCodes maps the errors of the lower layers to protocol error codes. The first match wins.
var errorCodes = []struct {
	err  error
	code *kerr.Error
}{
	{replica.ErrUnknownPartition, kerr.UnknownTopicOrPartition},
	{replica.ErrOpening, kerr.NotLeaderForPartition},
	{replica.ErrOffline, kerr.KafkaStorageError},
	{replica.ErrLogDirNotFound, kerr.LogDirNotFound},
	{replica.ErrLogDirCordoned, kerr.InvalidReplicaAssignment},
	{segment.ErrOffsetOutOfRange, kerr.OffsetOutOfRange},
	{segment.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber},
	{segment.ErrTooManyProducers, kerr.PolicyViolation},
	{segment.ErrInvalidProducerEpoch, kerr.InvalidProducerEpoch},
	{segment.ErrInvalidTxnState, kerr.InvalidTxnState},
	{segment.ErrUnverified, kerr.InvalidTxnState},
	{segment.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
	{segment.ErrBusy, kerr.RequestTimedOut}, // clients retry without refreshing their metadata
	{replication.ErrTierBusy, kerr.RequestTimedOut},
	{replication.ErrTierFailed, kerr.KafkaStorageError},
	{replication.ErrTierUnreadable, kerr.KafkaStorageError},
	{segment.ErrWouldBlock, kerr.RequestTimedOut},
	{segment.ErrInvalidBatch, kerr.CorruptMessage},
	{segment.ErrBatchTooLarge, kerr.RecordListTooLarge},
	{segment.ErrNoSpace, kerr.KafkaStorageError},
	{replica.ErrQueueFull, kerr.NotEnoughReplicas}, // at queue.max.bytes; every client retries, and knows that nothing was appended
	{replica.ErrReadOnly, kerr.PolicyViolation},
	{segment.ErrDirOffline, kerr.KafkaStorageError},
	{segment.ErrCorrupt, kerr.CorruptMessage}, // the partition has no other replica from which to repair the records
	{replication.ErrRepairing, kerr.KafkaStorageError},
	{segment.ErrClosed, kerr.NotLeaderForPartition},
	{replication.ErrNotLeader, kerr.NotLeaderForPartition},
	{replication.ErrFencedLeaderEpoch, kerr.FencedLeaderEpoch},
	{replication.ErrUnknownLeaderEpoch, kerr.UnknownLeaderEpoch},
	{replication.ErrOffsetNotAvailable, kerr.OffsetNotAvailable},
	{replication.ErrNotEnoughReplicas, kerr.NotEnoughReplicas},
	{replication.ErrNotEnoughReplicasAfterAppend, kerr.NotEnoughReplicasAfterAppend},
	{context.DeadlineExceeded, kerr.RequestTimedOut},
	{context.Canceled, kerr.NotLeaderForPartition}, // the broker is shutting down
	{replication.ErrAckTimeout, kerr.RequestTimedOut},
	{batch.ErrShort, kerr.CorruptMessage},
	{batch.ErrCorrupt, kerr.CorruptMessage},
	{batch.ErrTooLarge, kerr.MessageTooLarge},
	{batch.ErrInvalidRecord, kerr.InvalidRecord},
	{batch.ErrInvalidTimestamp, kerr.InvalidTimestamp},
	{batch.ErrUnsupportedCodec, kerr.UnsupportedCompressionType},
}

// retriableError keeps the text of an error, and gives it the code NOT_ENOUGH_REPLICAS, which every client retries.
type retriableError struct{ error }

func (retriableError) Unwrap() error { return kerr.NotEnoughReplicas }

// ErrorCode returns the protocol error code for an error of the lower layers. An error without a row in errorCodes is
// an I/O failure and becomes KAFKA_STORAGE_ERROR, which clients retry.
func ErrorCode(err error) int16 {
	if err == nil {
		return 0
	}
	return cmp.Or(knownErrorCode(err), kerr.KafkaStorageError).Code
}

// knownErrorCode returns the protocol error that err wraps. If it wraps none, the result is the code of its row in
// errorCodes, or nil if it has no row.
func knownErrorCode(err error) *kerr.Error {
	if protocol, ok := errors.AsType[*kerr.Error](err); ok {
		return protocol
	}
	for _, m := range errorCodes {
		if errors.Is(err, m.err) {
			return m.code
		}
	}
	return nil
}
