package batch

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"millrace/net/runtest"
)

// The logs in testdata/realistic were fetched from Apache Kafka 4.4 after librdkafka 2.16, the Java producer and
// franz-go had each written the same 508 records, with 52 keys and timestamps 10 ms apart, in each codec. A log has
// four batches: JSON events, access log lines, highly repetitive JSON (a ratio above 1,000 in zstd) and base64 of
// random bytes (a ratio near 1).
var realProducers = []string{"rdkafka", "java", "franz"}

// realisticSum is the SHA-256 of the producers' input, as lines of timestamp, key and value separated by tabs.
const realisticSum = "9f01675aef05098c18e33b816c642235813c1df68d066c61a887fe4e236dbf5a"

func realisticBatches(t testing.TB, producer string, codec Codec) (batches []Batch) {
	t.Helper()
	data, err := os.ReadFile(fmt.Sprintf("testdata/realistic/%s-%s.log", producer, codec))
	if err != nil {
		t.Fatal(err)
	}
	for b, err := range All(data) {
		if err != nil || b.Codec() != codec {
			t.Fatalf("%s, %v: not a batch in that codec: %v", producer, codec, err)
		}
		b.SetBaseOffset(0)
		batches = append(batches, b)
	}
	return batches
}

func forEachRealisticLog(t *testing.T, f func(t *testing.T, batches []Batch)) {
	for _, producer := range realProducers {
		for codec := Gzip; codec <= Zstd; codec++ {
			t.Run(producer+"-"+codec.String(), func(t *testing.T) { f(t, realisticBatches(t, producer, codec)) })
		}
	}
}

func TestRealisticBatchesAreValidAndDecodeToTheirInput(t *testing.T) {
	forEachRealisticLog(t, func(t *testing.T, batches []Batch) {
		sum := sha256.New()
		for _, b := range batches {
			if err := Validate(b, Limits{}); err != nil {
				t.Fatal(err)
			}
			if _, err := ValidateRecords(b, anyTime); err != nil {
				t.Fatal(err)
			}
			err := ForEach(b, testLimit, func(r *Record) error {
				_, err := fmt.Fprintf(sum, "%d\t%s\t%s\n", b.BaseTimestamp()+r.TimestampDelta, r.Key, r.Value)
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := fmt.Sprintf("%x", sum.Sum(nil)); got != realisticSum {
			t.Errorf("the records have checksum %s", got)
		}
	})
}

// checkDecompression decompresses src into buffers of many capacities, as the pool may hand them out, and with limits
// at and below the size of the result.
func checkDecompression(t *testing.T, codec Codec, src, want []byte) {
	t.Helper()
	for _, capacity := range []int{0, 100, len(want) / 2, len(want) - 1, len(want), len(want) + 1, 200 << 10} {
		for _, limit := range []int{len(want), 64 << 20} {
			got, err := decompressInto(make([]byte, 0, capacity), codec, src, limit)
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("capacity %d, limit %d: %d of %d bytes: %v", capacity, limit, len(got), len(want), err)
			}
		}
		for _, limit := range []int{len(want) - 1, len(want) / 3} {
			if _, err := decompressInto(make([]byte, 0, capacity), codec, src, limit); !errors.Is(err, ErrBomb) {
				t.Fatalf("capacity %d, limit %d for %d bytes: %v", capacity, limit, len(want), err)
			}
		}
	}
}

func uncompressedRecords(t testing.TB, b Batch) []byte {
	t.Helper()
	plain, err := Recompress(nil, b, None, DefaultLevel, testLimit)
	if err != nil {
		t.Fatal(err)
	}
	return plain.Records()
}

func TestDecompressionDoesNotDependOnTheBuffer(t *testing.T) {
	want := realisticBatches(t, "java", Gzip)
	forEachRealisticLog(t, func(t *testing.T, batches []Batch) {
		for i, b := range batches {
			checkDecompression(t, b.Codec(), b.Records(), uncompressedRecords(t, want[i]))
		}
	})
}

// Streaming encoders, such as those of Java and librdkafka, do not put the content size in the frame.
func TestZstdStreamsOfManyBlocksAtEveryRatio(t *testing.T) {
	runtest.SkipIfShort(t)
	json := uncompressedRecords(t, realisticBatches(t, "java", Gzip)[0])
	random := rand.NewChaCha8([32]byte{})
	for _, ratio := range []int{1, 3, 5, 17, 70, 300, 1000} {
		text := bytes.Repeat(json[:1000], 900)
		for at := 0; at < len(text); at += 10_000 {
			_, _ = random.Read(text[at : at+10_000/ratio])
		}
		for _, frames := range []int{1, 3} {
			var src bytes.Buffer
			for part := range slices.Chunk(text, len(text)/frames) {
				w, err := zstd.NewWriter(&src, zstd.WithEncoderConcurrency(1))
				if err != nil {
					t.Fatal(err)
				}
				if _, err := w.Write(part); err != nil {
					t.Fatal(err)
				}
				if err := w.Close(); err != nil {
					t.Fatal(err)
				}
			}
			checkDecompression(t, Zstd, src.Bytes(), text)
		}
	}
}

func withRecords(b Batch, parts ...[]byte) Batch {
	out := Batch(slices.Concat(b[:HeaderSize], slices.Concat(parts...)))
	out.finish()
	return out
}

func TestTruncatedStreamsAreInvalid(t *testing.T) {
	forEachRealisticLog(t, func(t *testing.T, batches []Batch) {
		b := batches[3]
		for n := range len(b.Records()) {
			if _, err := ValidateRecords(withRecords(b, b.Records()[:n]), anyTime); !errors.Is(err, ErrInvalidRecord) {
				t.Fatalf("%d of %d bytes: %v", n, len(b.Records()), err)
			}
		}
	})
}

// The Go libraries decode more formats than Kafka's consumers do.
func TestStreamsThatJavaCannotReadAreInvalid(t *testing.T) {
	b := realisticBatches(t, "java", LZ4)[0]
	records := uncompressedRecords(t, b)
	first, err1 := appendLZ4(nil, DefaultLevel, records[:1000])
	second, err2 := appendLZ4(nil, DefaultLevel, records[1000:])
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	if _, err := ValidateRecords(withRecords(b, first, second), anyTime); !errors.Is(err, ErrInvalidRecord) {
		t.Errorf("two LZ4 frames: %v", err)
	}
	b = realisticBatches(t, "java", Snappy)[2]
	if _, err := ValidateRecords(withRecords(b, s2.Encode(nil, uncompressedRecords(t, b))), anyTime); !errors.Is(err, ErrInvalidRecord) {
		t.Errorf("S2 in place of snappy: %v", err)
	}
}

// BenchmarkValidateCompressed reports throughput in uncompressed bytes, for a batch of 300 JSON records.
func BenchmarkValidateCompressed(b *testing.B) {
	for codec := Gzip; codec <= Zstd; codec++ {
		for _, producer := range realProducers {
			b.Run(codec.String()+"/"+producer, func(b *testing.B) {
				in := realisticBatches(b, producer, codec)[0]
				b.SetBytes(int64(len(uncompressedRecords(b, in))))
				b.ReportAllocs()
				for b.Loop() {
					if _, err := ValidateRecords(in, anyTime); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
