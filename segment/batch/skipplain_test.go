package batch

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

// agreesWithReadRecord fails unless what skipPlain lets pass is the same valid record to readRecord.
func agreesWithReadRecord(t rapid.TB, b []byte, i int32) (passed bool) {
	delta, nullKey, size := skipPlain(b, i)
	if size == 0 {
		return false
	}
	r, n, err := readRecord(b)
	if err != nil || n != size || r.TimestampDelta != delta || r.OffsetDelta != i || nullKey != (r.Key == nil) || r.HeaderCount != 0 {
		t.Fatalf("passed with %d bytes, timestamp delta %d, null key %v; read as %d bytes, %+v, %v", size, delta, nullKey, n, r, err)
	}
	return true
}

func TestSkipPlainPassesPlainRecordsAndNothingInvalid(t *testing.T) {
	field := func(rt *rapid.T, name string) []byte {
		if n := rapid.SampledFrom([]int{-1, 0, 1, 63, 64, 8191, 8192}).Draw(rt, name); n >= 0 {
			return make([]byte, n)
		}
		return nil
	}
	rapid.Check(t, func(rt *rapid.T) {
		i := rapid.Int32Range(0, 1<<20-1).Draw(rt, "offset delta")
		b := appendRecord(nil, rapid.Int64().Draw(rt, "timestamp delta"), i, field(rt, "key"), field(rt, "value"), nil)
		followed := append(bytes.Clone(b), make([]byte, 32)...)
		if !agreesWithReadRecord(rt, followed, i) {
			rt.Fatal("a plain record is left to readRecord")
		}
		for n := range min(len(b), 100) {
			agreesWithReadRecord(rt, b[:n+1], i)
			was := followed[n]
			for _, followed[n] = range []byte{0, 1, 3, 0x7f, 0x80, 0xff, was} {
				agreesWithReadRecord(rt, followed, i)
			}
		}
	})
}

func FuzzSkipPlain(f *testing.F) {
	f.Add(appendRecord(nil, 1<<40, 300, []byte("key"), make([]byte, 70), nil), uint32(300))
	f.Add(appendRecord(nil, 0, 0, nil, make([]byte, 30), nil), uint32(0))
	// The longest head there is, and nothing behind it.
	f.Add([]byte("\x80\x80\x00\x00\x80\x80\x80\x80\x80\x80\x80\x80\x80\x00\x80\x80\x00\x80\x80\x00"), uint32(0))
	f.Fuzz(func(t *testing.T, b []byte, i uint32) { agreesWithReadRecord(t, b, int32(i<<1>>1)) })
}
