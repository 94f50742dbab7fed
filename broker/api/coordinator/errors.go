package coordinator

import (
	"errors"

	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/producer"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrOutcomeUnknown is wrapped by the error of a write that may be in the log, wholly or in part, and may still be
// committed.
var ErrOutcomeUnknown = errors.New("the records may have been written")

// ErrorCode maps a failed append to the error for the coordinator's client, as Kafka does. Errors that a retry on the
// same broker may fix become COORDINATOR_NOT_AVAILABLE. If the broker cannot write, the client gets NOT_COORDINATOR and
// looks for another coordinator. A record that is too large is the broker's own fault: UNKNOWN_SERVER_ERROR. Any other
// error that is not a protocol error counts as a storage failure or the end of the leadership.
func ErrorCode(err error) *kerr.Error {
	if err == nil {
		return nil
	}
	if errors.Is(err, segment.ErrBatchTooLarge) || errors.Is(err, batch.ErrTooLarge) {
		return kerr.UnknownServerError
	}
	if errors.Is(err, isr.ErrNotEnoughReplicas) || errors.Is(err, isr.ErrNotEnoughReplicasAfterAppend) {
		return kerr.CoordinatorNotAvailable
	}
	if code := fencingCode(err); code != nil {
		return code
	}
	var ke *kerr.Error
	if !errors.As(err, &ke) {
		return kerr.NotCoordinator
	}
	switch ke {
	case kerr.UnknownTopicOrPartition, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend, kerr.RequestTimedOut:
		return kerr.CoordinatorNotAvailable
	case kerr.NotLeaderForPartition, kerr.KafkaStorageError:
		return kerr.NotCoordinator
	case kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidFetchSize:
		return kerr.UnknownServerError
	}
	return ke
}

// fencingCode returns the error for a transactional batch or a marker that the log refused because its sender has been
// replaced. It returns nil for any other error.
func fencingCode(err error) *kerr.Error {
	switch {
	case errors.Is(err, producer.ErrInvalidProducerEpoch):
		return kerr.InvalidProducerEpoch
	case errors.Is(err, producer.ErrCoordinatorFenced):
		return kerr.TransactionCoordinatorFenced
	}
	return nil
}
