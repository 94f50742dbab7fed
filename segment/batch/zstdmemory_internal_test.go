package batch

import (
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// A decoder retains its last output buffer for as long as the decoder itself is kept.
func TestLargeBatchesLeaveNoMemoryBehind(t *testing.T) {
	w, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	const size = 64 << 20
	small := w.EncodeAll(make([]byte, size), nil)
	heap := func() uint64 {
		runtime.GC()
		runtime.GC() // pools are emptied by the second
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	for range 4 {
		buf, err := decompress(Zstd, small, size)
		if err != nil || len(*buf) != size {
			t.Fatalf("%v", err)
		}
		putBuffer(buf)
	}
	if after := heap(); after > before+size/8 {
		t.Errorf("%d MiB are left", (after-before)>>20)
	}
}
