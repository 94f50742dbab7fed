package replication

import (
	"errors"
	"testing"
)

type acknowledged struct{ errs []error }

func (a *acknowledged) Appended(_ int, err error) { a.errs = append(a.errs, err) }

// A log dir fails while a replica moves off it. From then on everything was written to the new one and answered with that
// failure.
func TestThePartitionGoesOnInANewLogWhenTheOldOneFailed(t *testing.T) {
	p, old, failure := &Partition{}, &partitionLog{}, errors.New("disk failed")
	var a acknowledged
	p.failWith(old, failure)
	p.waiters.add(&p.highWatermark, 0, &a, 0)
	p.waiters.retire(old)
	p.waiters.add(&p.highWatermark, 0, &a, 0)
	p.failWith(old, failure) // late
	p.waiters.add(&p.highWatermark, 0, &a, 0)
	p.fail(ErrNotLeader) // deleted
	p.waiters.add(&p.highWatermark, 0, &a, 0)
	if len(a.errs) != 4 || a.errs[0] != failure || a.errs[1] != nil || a.errs[2] != nil || a.errs[3] != ErrNotLeader {
		t.Errorf("answers %v", a.errs)
	}
}
