package coordinator

import (
	"fmt"
	"testing"

	"millrace/segment"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A client that is sent to look for another coordinator comes back with the same, for ever.
func TestABatchTooLargeForASegmentIsNotARetriableError(t *testing.T) {
	err := fmt.Errorf("append to __consumer_offsets-0: %w", fmt.Errorf("%w: 2 of 1 bytes", segment.ErrBatchTooLarge))
	if got := ErrorCode(err); got != kerr.UnknownServerError {
		t.Errorf("%v", got)
	}
	if got := ErrorCode(segment.ErrNoSpace); got != kerr.NotCoordinator {
		t.Errorf("full disk: %v", got)
	}
}
