package share

import (
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"millrace/broker/meta"
	"millrace/replication/election"
)

// A client chooses group names of up to 32 KiB, and the counts outlive the memory that is charged for their group.
func TestActivityDoesNotRetainTheGroupName(t *testing.T) {
	s := New(Options{Image: func() *meta.Image { return nil }})
	longName := func() string { return strings.Repeat("g", 32_000) }
	name := longName()
	retained := weak.Make(unsafe.StringData(name))
	newPartition(s, name, election.PartitionID{}, nil, 0).note(Delivered, 3)
	runtime.GC()
	if retained.Value() != nil {
		t.Error("the group's name is still in memory")
	}
	if n := s.Activity(longName(), [16]byte{}, 0).Totals[Delivered]; n != 3 {
		t.Errorf("the group has %d deliveries, want 3", n)
	}
	if n := s.Activity("other", [16]byte{}, 0).Totals[Delivered]; n != 0 {
		t.Errorf("another group has %d deliveries", n)
	}
}
