package data

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/node/replica"
	"millrace/replication/isr"
	"millrace/segment"
)

func TestRejectionsWithOneErrorCodeAreDistinguished(t *testing.T) {
	for reason, cause := range map[string]error{
		"disk full": segment.ErrNoSpace, "storage error": segment.ErrDirOffline,
		"queue full": replica.ErrQueueFull, "not enough replicas": isr.ErrNotEnoughReplicas,
		"memory full": segment.ErrBusy, "timed out": segment.ErrWouldBlock,
		"other": kerr.InvalidRequiredAcks,
	} {
		s := new(Service)
		s.produceStats.rejected.add(ErrorCode(cause), fmt.Errorf("append: %w", cause))
		got := map[string]float64{}
		s.produceStats.rejected.emit(func(n float64, labels ...string) { got[labels[0]] = n })
		if got[reason] != 1 {
			t.Errorf("%v does not count as %q: %v", cause, reason, got)
		}
	}
}
