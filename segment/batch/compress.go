package batch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// DefaultLevel selects the default of Kafka's compression.*.level config for the codec: gzip -1, lz4 9, zstd 3.
const DefaultLevel = -1 << 31

// Recompress appends b to dst with its records in another codec, and returns the new batch. level has the meaning of
// the codec's compression.*.level config. The other header fields are kept and the CRC is recomputed. Recompress fails
// with ErrBomb if b decompresses to more than limit bytes.
func Recompress(dst []byte, b Batch, codec Codec, level, limit int) (Batch, error) {
	records := b.Records()
	if c := b.Codec(); c != None {
		buf, err := decompress(c, records, limit)
		if err != nil {
			return nil, err
		}
		defer putBuffer(buf)
		records = *buf
	}
	start := len(dst)
	dst = append(dst, b[:HeaderSize]...)
	dst, err := appendCompressed(dst, codec, level, records)
	if err != nil {
		return nil, err
	}
	out := Batch(dst[start:])
	// Replace the codec bits, which are in the second, low byte of the big-endian attributes.
	out[posAttributes+1] = out[posAttributes+1]&^codecMask | byte(codec)
	out.finish()
	return out, nil
}

// finish sets the length and CRC of a batch that occupies all of b.
func (b Batch) finish() {
	binary.BigEndian.PutUint32(b[posLength:], uint32(len(b)-LogOverhead))
	b.FixCRC()
}

// appendCompressed compresses src and appends the result to dst, in the framing that Kafka's Java consumer reads.
func appendCompressed(dst []byte, codec Codec, level int, src []byte) ([]byte, error) {
	switch codec {
	case None:
		return append(dst, src...), nil
	case Gzip:
		return appendGzip(dst, level, src)
	case Snappy:
		return appendSnappy(dst, src), nil
	case LZ4:
		return appendLZ4(dst, level, src)
	case Zstd:
		return appendZstd(dst, level, src)
	}
	return nil, fmt.Errorf("%w: %d", ErrUnsupportedCodec, codec)
}

// gzipWriters has one pool for each level from -1 (the default) to 9, at index level+1. A writer cannot change its level.
var gzipWriters [gzip.BestCompression + 2]sync.Pool

func appendGzip(dst []byte, level int, src []byte) ([]byte, error) {
	if level == DefaultLevel {
		level = gzip.DefaultCompression
	}
	if level < gzip.DefaultCompression || level > gzip.BestCompression {
		return nil, fmt.Errorf("compress gzip: invalid level %d", level)
	}
	out := bytes.NewBuffer(dst)
	pool := &gzipWriters[level+1]
	w, _ := pool.Get().(*gzip.Writer)
	if w == nil {
		var err error
		if w, err = gzip.NewWriterLevel(out, level); err != nil {
			return nil, fmt.Errorf("compress gzip: %w", err)
		}
	}
	defer pool.Put(w)
	w.Reset(out)
	if _, err := w.Write(src); err != nil {
		return nil, fmt.Errorf("compress gzip: %w", err)
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("compress gzip: %w", err)
	}
	return out.Bytes(), nil
}

// appendSnappy writes xerial framing with 32 KiB blocks, as Java producers do. The Java consumer also reads raw blocks,
// but some clients read only this framing.
func appendSnappy(dst, src []byte) []byte {
	return xerial.EncodeBetter(append(dst, xerialHeader...), src) // the library adds the header only to an empty dst
}

var lz4Writers = sync.Pool{New: func() any { return lz4.NewWriter(nil) }}

// lz4Level maps Kafka's levels, 1 to 17, to the library's, which end at 9. Kafka's level 9 is a special case: it is the
// default, for which Kafka uses the fast compressor instead of the high-compression one (Lz4BlockOutputStream).
func lz4Level(level int) lz4.CompressionLevel {
	if level <= 1 || level == 9 { // including DefaultLevel
		return lz4.Fast
	}
	return lz4.CompressionLevel(1 << (8 + min(level, 9))) // the library defines lz4.LevelN as 1 << (8 + N)
}

// appendLZ4 writes a frame as Java producers do: independent blocks of 64 KiB (the
// Java consumer refuses dependent ones), no checksums.
func appendLZ4(dst []byte, level int, src []byte) ([]byte, error) {
	out := bytes.NewBuffer(dst)
	w := lz4Writers.Get().(*lz4.Writer)
	defer lz4Writers.Put(w)
	w.Reset(out)
	err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false),
		lz4.CompressionLevelOption(lz4Level(level)))
	if err == nil {
		_, err = w.Write(src)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("compress lz4: %w", err)
	}
	return out.Bytes(), nil
}

// zstdEncoders has an encoder for each of the library's levels. Each is created on first use and shared by all
// goroutines.
var zstdEncoders [zstd.SpeedBestCompression + 1]struct {
	once sync.Once
	enc  *zstd.Encoder
	err  error
}

func appendZstd(dst []byte, level int, src []byte) ([]byte, error) {
	if level == DefaultLevel {
		level = 3 // Kafka's default
	}
	speed := zstd.EncoderLevelFromZstd(level)
	e := &zstdEncoders[speed]
	e.once.Do(func() {
		// A window of 1 MiB keeps the encoders small. The option WithLowerEncoderMem would save memory too, but it makes
		// the encoder move the whole window for each block.
		options := []zstd.EOption{zstd.WithEncoderLevel(speed), zstd.WithWindowSize(1 << 20)}
		// At the best level, the encoder keeps over 40 MiB for each concurrent call and never frees it, so allow only one
		// call at a time.
		if speed == zstd.SpeedBestCompression {
			options = append(options, zstd.WithEncoderConcurrency(1))
		}
		e.enc, e.err = zstd.NewWriter(nil, options...)
	})
	if e.err != nil {
		return nil, fmt.Errorf("compress zstd: %w", e.err)
	}
	return e.enc.EncodeAll(src, dst), nil
}
