package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMarkersBeyondTheLimitAreRefusedUntilOthersEnd(t *testing.T) {
	var limit markerLimit
	var started []func(int16)
	hold := func(_ *kmsg.WriteTxnMarkersRequestMarker, _ string, _ int32, done func(int16)) {
		started = append(started, done)
	}
	refused := 0
	write := func() {
		limit.write(hold, nil, "t", 0, func(code int16) {
			if kerr.IsRetriable(kerr.ErrorForCode(code)) {
				refused++
			}
		})
	}
	for range maxMarkersInProgress + 5 {
		write()
	}
	started[0](0)
	write()
	if len(started) != maxMarkersInProgress+1 || refused != 5 {
		t.Errorf("%d markers started and %d refused", len(started), refused)
	}
}
