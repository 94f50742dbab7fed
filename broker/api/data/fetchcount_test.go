package data

import (
	"encoding/binary"
	"slices"
	"testing"

	"millrace/segment"
	"millrace/segment/batch"
)

func TestRecordsAreCountedAcrossRangesWithoutAllocation(t *testing.T) {
	one := make([]byte, 100)
	binary.BigEndian.PutUint32(one[8:], uint32(len(one)-12))
	binary.BigEndian.PutUint32(one[batch.HeaderSize-4:], 7)
	all := slices.Repeat(one, 3)[:290] // the last batch is cut off
	for split := 1; split < len(all); split++ {
		ranges := []segment.Range{{Mem: all[:split], Len: split}, {Mem: all[split:], Len: len(all) - split}}
		if records, bytes := countInMemory(ranges); records != 14 || bytes != len(all) {
			t.Fatalf("split at %d: %d records in %d bytes", split, records, bytes)
		}
	}
	ranges := []segment.Range{{Mem: one, Len: len(one)}, {Fd: 3, Len: 500}}
	if records, bytes := countInMemory(ranges); records != 7 || bytes != len(one) {
		t.Errorf("before a file: %d records in %d bytes", records, bytes)
	}
	if n := testing.AllocsPerRun(9, func() { countInMemory(ranges) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
