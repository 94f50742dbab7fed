package data

import (
	"fmt"
	"testing"

	"millrace/net/fair"
	"millrace/net/runtest"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/segment"
)

// After a restart no segment is open, so reading a partition needs its disk.
func TestAFetchSkipsALogDirWhoseColdReadsAllHang(t *testing.T) {
	runtest.SkipIfShort(t)
	f := newFixture(t, nil)
	f.publish(t, "t", 1)()
	appendAt(t, f.opts.Replicas.Partition("t", 0), 1)
	f = f.restart(t)
	fetch := func() int {
		op := &fetchOp{s: f.Service, r: &server.Request{Header: wire.RequestHeader{APIVersion: 12}}, maxBytes: 1 << 20}
		op.req.ReplicaID = -1
		op.fetchSet = setOf("t", 0, -1)
		if err := op.collect(true); err != nil || op.hasFinalResult {
			t.Fatalf("error %v, code %d", err, op.entries[0].errorCode)
		}
		op.releaseRanges()
		return op.bytes
	}
	occupy := func(d *segment.Dir) {
		for i := range coldReadsPerDir {
			f.coldFetches.slotsOf(d).TryAcquire(fair.User{Name: fmt.Sprint(i)}, 1)
		}
	}
	occupy(f.dir)
	if n := fetch(); n != 0 {
		t.Errorf("read %d bytes without a slot", n)
	}
	f.coldFetches.slotsOf(f.dir).Release(fair.User{Name: "0"}, 1)
	occupy(new(segment.Dir))
	if fetch() == 0 {
		t.Error("the hung reads of another log dir kept the fetch from reading")
	}
}
