package batch

import (
	"hash/crc32"
	"maps"
	"testing"
)

func FuzzCRCCorrections(f *testing.F) {
	f.Add([]byte("a"), uint(0), byte(1))
	f.Add(make([]byte, 5000), uint(1234), byte(0xa5))
	f.Fuzz(func(t *testing.T, b []byte, at uint, mask byte) {
		if len(b) == 0 || mask == 0 {
			return
		}
		table, pos := crc32.MakeTable(crc32.Castagnoli), int(at%uint(len(b)))
		want := crc32.Checksum(b, table)
		b = append([]byte(nil), b...)
		b[pos] ^= mask
		if found := maps.Collect(CRCCorrections(len(b), crc32.Checksum(b, table), want)); found[pos] != mask {
			t.Errorf("byte %d was changed by %#x; found %v", pos, mask, found)
		}
	})
}
