package coordinator

import (
	"errors"

	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrorCode maps a failed append to the error for the coordinator's client, as Kafka does. Errors that a retry on the
// same broker may fix become COORDINATOR_NOT_AVAILABLE. If the broker cannot write, the client gets NOT_COORDINATOR and
// looks for another coordinator. A record that is too large is the broker's own fault: UNKNOWN_SERVER_ERROR. Any error
// that is not a protocol error counts as a storage failure.
func ErrorCode(err error) *kerr.Error {
	if err == nil {
		return nil
	}
	if errors.Is(err, segment.ErrBatchTooLarge) || errors.Is(err, batch.ErrTooLarge) {
		return kerr.UnknownServerError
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
