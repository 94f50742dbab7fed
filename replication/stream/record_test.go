package stream

import (
	"bytes"
	"math"
	"runtime"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"millrace/replication/isr"
)

func sampleRecords() []record {
	largest := frameRecord(codecNone, maxFrameBytes, maxFrameBytes)
	largest.lane, largest.partition.Index = math.MaxUint8, math.MaxInt32
	largest.message = isr.Message{
		Kind: isr.Frame, Subscription: isr.Subscription{LeaderEpoch: math.MaxInt32, BrokerEpoch: math.MaxInt64, Number: 1 << 63},
		LastEpoch: math.MaxInt32, Offset: math.MaxInt64 - 1, EndOffset: math.MaxInt64, HighWatermark: math.MaxInt64, LogStartOffset: math.MaxInt64,
	}
	return []record{
		{typ: helloRecord, streamID: math.MaxUint64, codec: codecAuto, creditBytes: 32 << 20},
		{typ: keepAliveRecord},
		{typ: creditRecord, lane: 3, creditBytes: 1000},
		{typ: creditRequestRecord, lane: 3},
		{typ: starvedRecord, starved: time.Second},
		{typ: messageRecord, message: isr.Message{Kind: isr.Diverged, LastEpoch: isr.NoLeaderEpoch, EndOffset: -1}},
		subscribeRecord(5), frameRecord(codecZstd, 1000, 100), largest,
	}
}

func TestRecordsSurviveEncodingAndPrefixesAreRefused(t *testing.T) {
	for _, want := range sampleRecords() {
		b := want.appendTo(nil)
		var got record
		if err := got.parse(want.typ, b[2:]); err != nil || got != want || int(b[1]) != len(b)-2 {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
		for n := 2; n < len(b); n++ {
			if got.parse(want.typ, b[2:n]) == nil {
				t.Errorf("accepted %d of the %d bytes of %+v", n, len(b), want)
			}
		}
	}
}

func TestClaimedSizeIsNotAllocated(t *testing.T) {
	var in input
	in.init(bytes.NewReader(make([]byte, 100)))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := in.readBatches(maxFrameBytes)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; err == nil || n > 2*maxPooledBytes {
		t.Fatalf("allocated %d bytes; error %v", n, err)
	}
}

func FuzzInput(f *testing.F) {
	for _, r := range sampleRecords() {
		f.Add(encode(r))
	}
	plain := logLines(1000)
	for c, packed := range map[codec][]byte{codecNone: plain, codecS2: s2.Encode(nil, plain), codecZstd: zstdEncoder().EncodeAll(plain, nil)} {
		f.Add(encode(frameRecord(c, len(plain), len(packed)), packed...))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var in input
		in.init(bytes.NewReader(data))
		var r, again record
		for in.readRecord(&r) == nil {
			if err := again.parse(r.typ, r.appendTo(nil)[2:]); err != nil || again != r {
				t.Fatalf("%+v became %+v, %v", r, again, err)
			}
			if r.wireSize == 0 {
				continue
			}
			b, err := in.readBatches(r.wireSize)
			if err == nil && r.codec != codecNone {
				b, err = decompress(r.codec, b.bytes, r.size)
			}
			if err == nil && len(b.bytes) != r.size {
				t.Fatalf("%d bytes for %+v", len(b.bytes), r)
			}
			b.Release()
		}
	})
}
