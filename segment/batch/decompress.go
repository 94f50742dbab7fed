package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Compressed records come from clients and are not trusted. The decoders in this file follow two rules:
//
//   - They stop with ErrBomb when the output exceeds the caller's limit, so that a small batch cannot exhaust the memory.
//   - They refuse forms that the Go libraries read but Kafka's Java consumer does not, because the broker stores a batch
//     as it was sent, and one unreadable batch would stop such a consumer.

// MaxDecompressedBytes is the largest decompressed size of a batch that the broker accepts from a producer. Code that
// reads stored batches uses it as its limit, so that every accepted batch can be read.
const MaxDecompressedBytes = 512 << 20

// UsualDecompressedBytes is the decompressed size up to which the broker accepts a batch with any compression ratio,
// provided that the broker has the memory. MaxDecompressedBytes is the absolute limit.
const UsualDecompressedBytes = 64 << 20

// maxPooledBytes is the capacity of the largest buffer that is reused. It holds a batch of the default maximum size at
// a typical compression ratio.
const maxPooledBytes = 16 << 20

var buffers = sync.Pool{New: func() any { return new([]byte) }}

func getBuffer() *[]byte {
	b := buffers.Get().(*[]byte)
	*b = (*b)[:0]
	return b
}

func putBuffer(b *[]byte) {
	if cap(*b) <= maxPooledBytes {
		buffers.Put(b)
	}
}

// decompress returns the contents of src in a pooled buffer, which the caller returns with putBuffer. It fails with
// ErrBomb if they exceed limit bytes, and with ErrInvalidRecord if src is malformed.
func decompress(c Codec, src []byte, limit int) (*[]byte, error) {
	buf := getBuffer()
	var err error
	*buf, err = decompressInto(*buf, c, src, limit)
	if err == nil {
		return buf, nil
	}
	putBuffer(buf)
	switch {
	case errors.Is(err, ErrBomb):
		return nil, fmt.Errorf("%w of %d bytes", ErrBomb, limit)
	case errors.Is(err, ErrUnsupportedCodec):
		return nil, err
	}
	return nil, fmt.Errorf("%w: decompress %s: %w", ErrInvalidRecord, c, err)
}

// Decompress returns the contents of src, which need not be records. It fails with ErrBomb if they exceed limit bytes.
func Decompress(c Codec, src []byte, limit int) ([]byte, error) {
	buf, err := decompress(c, src, limit)
	if err != nil {
		return nil, err
	}
	defer putBuffer(buf)
	return bytes.Clone(*buf), nil
}

// decompressInto decompresses src into the empty slice dst, which it grows as needed and returns even on error. A size
// declared in src is never allocated unless src is long enough to expand to that size.
func decompressInto(dst []byte, c Codec, src []byte, limit int) ([]byte, error) {
	switch c {
	case Gzip:
		return decodeGzip(dst, src, limit)
	case Snappy:
		return decodeSnappy(dst, src, limit)
	case LZ4:
		return decodeLZ4(dst, src, limit)
	case Zstd:
		return decodeZstd(dst, src, limit)
	}
	return dst, fmt.Errorf("%w: %d", ErrUnsupportedCodec, c)
}

// grow returns the next size of a buffer that is too small. That is normally wantedSize, but a buffer below
// UsualDecompressedBytes does not grow past that size in one step. For example, a buffer of 48 MiB for which 192 MiB are
// wanted grows to 64 MiB first. A batch of 64 MiB would otherwise get a buffer three times its size.
func grow(size, wantedSize int) int {
	if size < UsualDecompressedBytes {
		return min(wantedSize, UsualDecompressedBytes)
	}
	return wantedSize
}

// readAll appends r to dst until EOF. It fails with ErrBomb after more than limit bytes.
func readAll(dst []byte, r io.Reader, limit int) ([]byte, error) {
	for {
		if len(dst) == cap(dst) {
			// Double the buffer, up to the limit. The one extra byte shows whether the output exceeds the limit.
			size := min(grow(len(dst), max(2*len(dst), 4096)), limit)
			dst = append(make([]byte, 0, size+1), dst...)
		}
		n, err := r.Read(dst[len(dst):min(cap(dst), limit+1)])
		dst = dst[:len(dst)+n]
		switch {
		case len(dst) > limit:
			return dst, ErrBomb
		case err == io.EOF:
			return dst, nil
		case err != nil:
			return dst, err
		}
	}
}

// The first bytes of a stream in each codec.
var (
	gzipMagic = []byte{0x1f, 0x8b, 8}
	lz4Magic  = []byte{0x04, 0x22, 0x4d, 0x18}
	zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}
)

// Bits of the flag byte that follows lz4Magic.
const (
	lz4ContentChecksum = 0x04
	lz4ContentSize     = 0x08
	lz4BlockChecksums  = 0x10

	// The Java consumer reads only frames of version 1 with independent blocks, no dictionary and no reserved bit.
	lz4JavaMask  = 0xe3 // the bits for those four properties
	lz4JavaFlags = 0x60 // the values that they must have
)

// hasCodecHeader reports whether src begins like a stream in codec c that the Java consumer can read.
func hasCodecHeader(c Codec, src []byte) bool {
	switch c {
	case Gzip:
		return bytes.HasPrefix(src, gzipMagic)
	case Snappy:
		// Snappy comes in the xerial framing (see xerialHeader) or as one raw block. A raw block has no magic, so the only
		// check is that the size it declares is possible.
		isXerial := bytes.HasPrefix(src, xerialHeader[:xerialMagicSize])
		n, err := snappy.DecodedLen(src)
		isRawBlock := err == nil && n <= maxSnappyRatio*len(src)
		return isXerial || isRawBlock
	case LZ4:
		return bytes.HasPrefix(src, lz4Magic) && len(src) > len(lz4Magic) && src[len(lz4Magic)]&lz4JavaMask == lz4JavaFlags
	case Zstd:
		return bytes.HasPrefix(src, zstdMagic)
	}
	return true
}

// gzipDecoder is pooled together with its source, so that decoding a batch allocates neither.
type gzipDecoder struct {
	src bytes.Reader
	r   gzip.Reader
}

var gzipDecoders = sync.Pool{New: func() any { return new(gzipDecoder) }}

func decodeGzip(dst, src []byte, limit int) ([]byte, error) {
	d := gzipDecoders.Get().(*gzipDecoder)
	defer gzipDecoders.Put(d)
	d.src.Reset(src)
	defer d.src.Reset(nil)
	if err := d.r.Reset(&d.src); err != nil {
		return dst, err
	}
	return readAll(dst, &d.r, limit)
}

// lz4Decoder is pooled together with its source, like gzipDecoder.
type lz4Decoder struct {
	src bytes.Reader
	r   *lz4.Reader
}

var lz4Decoders = sync.Pool{New: func() any { return &lz4Decoder{r: lz4.NewReader(nil)} }}

func decodeLZ4(dst, src []byte, limit int) ([]byte, error) {
	if !isOneLZ4Frame(src) {
		return dst, errors.New("not exactly one complete frame")
	}
	// The library decodes directly into dst only if dst has room for a block of the frame's maximum size, and otherwise
	// copies. Bits 4 to 6 of the byte after the flags select that size, from 64 KiB to 4 MiB.
	sizeCode := (src[len(lz4Magic)+1] >> 4) & 7
	maxBlock := 1 << (8 + 2*sizeCode)
	// Reserve one such block beyond an estimate of the output, 4 times the input. But reserve no more than src can expand
	// to, about 256 times its size: a small batch is cheap to copy, and should not make a pooled buffer large.
	dst = slices.Grow(dst, min(maxBlock+4*len(src), 256*len(src), limit))
	d := lz4Decoders.Get().(*lz4Decoder)
	defer lz4Decoders.Put(d)
	d.src.Reset(src)
	defer d.src.Reset(nil)
	d.r.Reset(&d.src)
	return readAll(dst, d.r, limit)
}

// isOneLZ4Frame reports whether src is a single standard frame, complete with its end mark. The library also reads
// legacy, skippable and concatenated frames, which the Java consumer does not.
func isOneLZ4Frame(src []byte) bool {
	const (
		headerSize      = 7 // without the optional content size
		uncompressedBit = 1 << 31
	)
	if len(src) < headerSize || !bytes.HasPrefix(src, lz4Magic) {
		return false
	}
	// optional returns the size of a field that the frame has only if flag is set.
	optional := func(flag byte, size int) int {
		if src[len(lz4Magic)]&flag == 0 {
			return 0
		}
		return size
	}
	// Each block begins with its size in 4 bytes, whose top bit marks an uncompressed block. A size of 0 is the end mark.
	for pos := headerSize + optional(lz4ContentSize, 8); pos+4 <= len(src); {
		sizeField := binary.LittleEndian.Uint32(src[pos:])
		if sizeField == 0 {
			return pos+4+optional(lz4ContentChecksum, 4) == len(src)
		}
		pos += 4 + int(sizeField&^uncompressedBit) + optional(lz4BlockChecksums, 4)
	}
	return false
}

// zstdDecoders holds decoders that serve one goroutine at a time. If a decoder cannot be created, Get returns the error
// instead. The window limit of 128 MiB is zstd's own default, which compression level 22 needs. It costs no memory,
// because decoding into a slice allocates no window.
var zstdDecoders = sync.Pool{New: func() any {
	d, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderMaxWindow(128<<20),
		zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		return err
	}
	return d
}}

const (
	// zstdMaxBlock is the largest decompressed size of a block.
	zstdMaxBlock = 128 << 10
	// zstdHeadroom is enough spare capacity for any one block, including the decoder's overlapping copies.
	zstdHeadroom = zstdMaxBlock + 64
)

func decodeZstd(dst, src []byte, limit int) ([]byte, error) {
	d, ok := zstdDecoders.Get().(*zstd.Decoder)
	if !ok {
		return dst, errors.New("failed to create decoder")
	}
	dst, err := decodeZstdWith(d, dst, src, limit)
	// A decoder keeps a reference to its last output. If that buffer is too large for the pool, the decoder is closed, so
	// that it does not keep the buffer alive.
	if cap(dst) <= maxPooledBytes {
		zstdDecoders.Put(d)
	} else {
		d.Close()
	}
	return dst, err
}

// decodeZstdWith decodes src into dst, and starts again with a larger buffer if dst is too small. The right size is often
// unknown, because streaming encoders do not declare it. The library's streaming decoder would need no second attempt, but
// it copies every byte and allocates whatever window the frame asks for.
//
// The library reports a full buffer with several errors, some of which also mean corrupt input. To tell the two apart,
// each attempt guesses a size and provides room for one more block. The buffer can then be full only after the output has
// passed the guessed size, so an earlier failure means corrupt input.
func decodeZstdWith(d *zstd.Decoder, dst, src []byte, limit int) ([]byte, error) {
	var h zstd.Header
	if err := h.Decode(src); err != nil {
		return dst, err
	}
	if h.FrameContentSize > uint64(limit) {
		return dst, ErrBomb
	}
	// maxSize is the largest size worth trying: the limit, or the most that src can expand to.
	maxSize := min(limit, int(maxExpansion(Zstd, int64(len(src)))))
	// The first guess is the largest of three sizes: the room in dst, 4 times the input, and the size that the frame
	// declares. Each retry quadruples the guess.
	firstGuess := max(cap(dst)-zstdHeadroom, 4*len(src), int(h.FrameContentSize))
	for size := firstGuess; ; size = grow(size, max(4*size, zstdMaxBlock)) {
		size = min(size, maxSize)
		if cap(dst) < size+zstdHeadroom {
			dst = make([]byte, 0, size+zstdHeadroom)
		}
		out, err := d.DecodeAll(src, dst[:0:size+zstdHeadroom])
		tooSmall := len(out) > size || errors.Is(err, zstd.ErrDecoderSizeExceeded)
		switch {
		case len(out) > limit:
			return dst, ErrBomb
		case tooSmall && size == limit: // the buffer may not grow further
			return dst, ErrBomb
		case err == nil: // even if tooSmall is set, because the output has fit into the headroom
			return dst[:len(out)], nil
		case !tooSmall: // the decoder failed although it had room, so the input is corrupt
			return dst, err
		case size == maxSize: // valid input of this length cannot expand further
			return dst, err
		}
		// The buffer was too small. Try again with a larger one.
	}
}

// xerialHeader begins the xerial framing, which Java clients write with the library snappy-java. The header has the magic,
// then the version (1) and the lowest compatible version (1). Blocks follow, each preceded by its length as a big-endian
// uint32. Other clients use no framing, and write one raw block.
var xerialHeader = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1}

const xerialMagicSize = 8

// decodeSnappy decodes either the xerial framing or one raw block.
func decodeSnappy(dst, src []byte, limit int) (_ []byte, err error) {
	if !bytes.HasPrefix(src, xerialHeader[:xerialMagicSize]) {
		return appendSnappyBlock(dst, src, limit)
	}
	for len(src) > 0 {
		// Streams may be concatenated, each with its header.
		if bytes.HasPrefix(src, xerialHeader[:xerialMagicSize]) {
			if len(src) < len(xerialHeader) {
				return dst, io.ErrUnexpectedEOF
			}
			if v := binary.BigEndian.Uint32(src[12:]); v != 1 { // the lowest compatible version
				return dst, fmt.Errorf("unsupported xerial framing version %d", v)
			}
			src = src[len(xerialHeader):]
			continue
		}
		if len(src) < 4 {
			return dst, io.ErrUnexpectedEOF
		}
		n := int64(binary.BigEndian.Uint32(src))
		src = src[4:]
		if n > int64(len(src)) {
			return dst, io.ErrUnexpectedEOF
		}
		if dst, err = appendSnappyBlock(dst, src[:n], limit); err != nil {
			return dst, err
		}
		src = src[n:]
	}
	return dst, nil
}

// maxSnappyRatio bounds snappy's compression ratio: a copy of 64 bytes is encoded in three.
const maxSnappyRatio = 22

// appendSnappyBlock appends the contents of one raw block to dst.
func appendSnappyBlock(dst, src []byte, limit int) ([]byte, error) {
	n, err := snappy.DecodedLen(src)
	if err != nil {
		return dst, err
	}
	if n > limit-len(dst) {
		return dst, ErrBomb
	}
	if n > maxSnappyRatio*len(src) {
		return dst, fmt.Errorf("block of %d bytes declares %d decompressed bytes", len(src), n)
	}
	if cap(dst)-len(dst) < n {
		dst = append(make([]byte, 0, max(len(dst)+n, 2*cap(dst))), dst...)
	}
	// snappy.Decode would also accept the S2 extensions, which other snappy libraries cannot read.
	out, err := snappy.DecodeStrict(dst[len(dst):len(dst)+n], src)
	return dst[:len(dst)+len(out)], err
}
