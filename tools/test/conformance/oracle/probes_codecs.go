package oracle

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// compressedProbes send batches whose faults are visible only after decompression.
func compressedProbes() (probes []Probe) {
	const posLastOffsetDelta, posCount = 26, 60 // the low bytes
	const posFirstOffsetDelta = 3               // in the uncompressed records
	claim := func(count byte) func([]byte) {
		return resealed(func(b []byte) { b[posLastOffsetDelta], b[posCount] = count-1, count })
	}
	for _, c := range []struct {
		name  string
		codec kgo.CompressionCodec
	}{
		{"gzip", kgo.GzipCompression()}, {"snappy", kgo.SnappyCompression()},
		{"lz4", kgo.Lz4Compression()}, {"zstd", kgo.ZstdCompression()},
	} {
		add := func(name string, b batch, configs ...string) {
			b.codec = c.codec
			if b.records == nil {
				b.records = []kmsg.Record{value("a"), value(strings.Repeat("compress me ", 50)), value("c")}
			}
			probes = append(probes, produces(c.name+"-"+name, b.bytes, configs...))
		}
		add("record-delta-wrong", batch{editRecords: func(b []byte) []byte { b[posFirstOffsetDelta] = 8; return b }})
		add("more-records-than-count", batch{tear: claim(2)})
		add("fewer-records-than-count", batch{tear: claim(4)})
		add("compressed-twice", batch{editRecords: func(b []byte) []byte { b, _ = compress(c.codec, b); return b }})
		add("stream-truncated", batch{editStream: func(b []byte) []byte { return b[:len(b)/2] }})
		add("max-timestamp-lies", batch{maxMs: epochMs + 5000})
		add("max-timestamp-hides-one-ahead", batch{records: []kmsg.Record{value("a"), at(value("b"), 4*3600_000)}, maxMs: epochMs})
		add("record-at-limit", batch{}, "max.decompressed.message.bytes", "607")
		add("record-above-limit", batch{}, "max.decompressed.message.bytes", "606")
	}
	return probes
}
