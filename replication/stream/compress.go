package stream

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"millrace/net/fair"
	"millrace/segment"
	"millrace/segment/batch"
)

// codec is the compression of a frame. The values are part of the wire format, and rise with the codec's strength.
type codec uint8

const (
	codecNone codec = iota
	codecS2
	codecZstd
	codecAuto // a setting, which a follower may ask for in its helloRecord; never the codec of a frame
)

var codecNames = [...]string{"none", "s2", "zstd", "auto"}

func (c codec) String() string { return codecNames[c] }

// codecByName returns the codec that Options.Compression names. An empty or unknown name means codecAuto.
func codecByName(name string) codec {
	if c := slices.Index(codecNames[:], name); c >= 0 {
		return codec(c)
	}
	return codecAuto
}

// Frames outside these sizes are not compressed. The upper limit bounds what a follower decompresses.
const (
	minCompressBytes = 256
	maxCompressBytes = 4 << 20
)

// The options of the zstd encoder and decoder are valid, so the errors of their constructors are ignored. zstd's checksum
// is off, because batches have their own CRCs.
var (
	zstdEncoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false), zstd.WithWindowSize(frameBytes))
		return e
	})
	zstdDecoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxCompressBytes), zstd.WithDecodeAllCapLimit(true))
		return d
	})
)

// compressor compresses the frames of one connection. Any goroutine may call compress.
type compressor struct {
	setting      codec           // what the follower has asked for
	memory       *fair.Semaphore // bounds the memory for the compressed frames of all connections; nil without a bound
	currentCodec atomic.Uint32   // the codec in use

	// The remaining fields are for the setting codecAuto. The method tick then chooses the codec periodically, based on
	// the time lost to a slow network and the time spent on compression.
	starvedNs     atomic.Int64 // nanoseconds since lastTick for which the follower has reported waiting for the network
	compressingNs atomic.Int64 // nanoseconds since lastTick that were spent in compress
	selector      codecSelector
	lastTick      time.Time
}

func (c *compressor) init(setting codec) {
	c.setting = setting
	c.lastTick = time.Now()
	if setting != codecAuto {
		c.currentCodec.Store(uint32(setting))
	}
}

// tick chooses the codec for the time until the next tick, if the setting is codecAuto. writerDelay is the part of the
// follower's waits that the leader may have caused, and is not blamed on the network.
func (c *compressor) tick(writerDelay time.Duration) {
	if c.setting != codecAuto {
		return
	}
	now := time.Now()
	starved := time.Duration(c.starvedNs.Swap(0)) - writerDelay
	compressing := time.Duration(c.compressingNs.Swap(0))
	next := c.selector.observe(now.Sub(c.lastTick), starved, compressing)
	c.currentCodec.Store(uint32(next))
	c.lastTick = now
}

// compress returns the bytes to send after the header of a frame. If compression is worthwhile, it releases batches, returns
// their compressed form, and sets header.codec and header.wireSize. Otherwise it returns batches and leaves header unchanged.
// It reads file ranges, and so may wait for the disk.
func (c *compressor) compress(header *record, batches []segment.Range) []segment.Range {
	chosen := codec(c.currentCodec.Load())
	if chosen == codecNone || header.size < minCompressBytes || header.size > maxCompressBytes {
		return batches
	}
	// Reserve memory for a contiguous copy of the batches and for the result. If there is none, send the frame
	// uncompressed instead of waiting.
	memory := reservation{semaphore: c.memory, bytes: bufferBytes(header.size) + bufferBytes(s2.MaxEncodedLen(header.size))}
	if !memory.tryAcquire() {
		return batches
	}
	defer memory.release()
	began := time.Now()
	defer func() { c.compressingNs.Add(int64(time.Since(began))) }()
	// The codecs need contiguous input. Copy the batches unless they are a single range in memory.
	plain := batches[0].Mem
	if len(plain) < header.size { // there are further ranges, or the first is in a file and has no Mem
		joined := getBuffer(header.size)
		defer joined.Release()
		plain = joined.bytes
		if !copyRanges(plain, batches) {
			return batches // a file could not be read; sending the same range will report the error
		}
	}
	if uncompressedBytes(plain) < header.size/2 {
		return batches // the producers have already compressed most of the frame
	}
	packed := getBuffer(s2.MaxEncodedLen(header.size)) // also for zstd, which grows the buffer if it needs more
	if chosen == codecS2 {
		packed.bytes = s2.Encode(packed.bytes, plain)
	} else {
		packed.bytes = zstdEncoder().EncodeAll(plain, packed.bytes[:0])
	}
	if len(packed.bytes) >= header.size {
		packed.Release()
		return batches
	}
	header.codec = chosen
	header.wireSize = len(packed.bytes)
	// The buffer takes over the reservation, so the deferred memory.release does nothing.
	packed.memory = memory
	memory = reservation{}
	batches = release(batches) // drops the references of the original batches, and empties the slice for reuse
	return append(batches, segment.Range{Mem: packed.bytes, Len: header.wireSize, Ref: packed})
}

// copyRanges copies the ranges to dst, and reports whether all could be read.
func copyRanges(dst []byte, ranges []segment.Range) bool {
	for _, r := range ranges {
		if r.Mem != nil {
			copy(dst, r.Mem)
		} else if n, err := unix.Pread(r.Fd, dst[:r.Len], r.Off); err != nil || n < r.Len {
			return false
		}
		dst = dst[r.Len:]
	}
	return true
}

// uncompressedBytes returns the total size of the batches that their producer did not compress.
func uncompressedBytes(batches []byte) (n int) {
	for len(batches) >= batch.HeaderSize {
		b := batch.Batch(batches)
		if b.Size() < batch.HeaderSize || b.Size() > len(batches) {
			break
		}
		if b.Codec() == batch.None {
			n += b.Size()
		}
		batches = batches[b.Size():]
	}
	return n
}

// decompress decompresses packed into a buffer that the caller must release. The codec must be codecS2 or codecZstd. size
// is the expected length of the result, and must be between 1 and maxCompressBytes.
func decompress(c codec, packed []byte, size int) (*buffer, error) {
	plain := getBuffer(size)
	var n int
	var err error
	if c == codecZstd {
		var out []byte
		out, err = zstdDecoder().DecodeAll(packed, plain.bytes[:0])
		n = len(out)
		if n == size && &out[0] != &plain.bytes[0] { // the decoder has used a buffer of its own
			copy(plain.bytes, out)
		}
	} else {
		n, err = s2.DecodedLen(packed)
		if err == nil && n == size {
			_, err = s2.Decode(plain.bytes, packed)
		}
	}
	if err == nil && n != size {
		err = fmt.Errorf("%d bytes instead of %d", n, size)
	}
	if err != nil {
		plain.Release()
		return nil, fmt.Errorf("%w: decompress %v: %w", errProtocol, c, err)
	}
	return plain, nil
}
