package batch

import "fmt"

// minRecordSize is the size of the smallest record: one byte each for length, attributes, timestamp delta, offset
// delta, key length, value length and header count.
const minRecordSize = 7

// knownAttributes are the bits a producer may set.
const knownAttributes = codecMask | attrLogAppendTime | attrTransactional

// Limits bounds what Validate accepts.
type Limits struct {
	// MaxBytes is max.message.bytes, which bounds the batch as received. 0 means no limit.
	MaxBytes int
}

// Validate checks that b, the record set that a producer sent for one partition, is exactly one batch with a valid
// header and CRC. It reads the bytes once, does not decompress, and allocates only to return an error. ValidateRecords
// checks the records.
//
// The checks run in Kafka's order, so that a batch with two faults gets the same error code.
func Validate(b []byte, lim Limits) error {
	if err := validateFrame(b); err != nil {
		return err
	}
	h := Batch(b)
	if o := h.BaseOffset(); o != 0 {
		return fmt.Errorf("%w: base offset is %d, must be 0", ErrInvalidRecord, o)
	}
	if lim.MaxBytes > 0 && len(b) > lim.MaxBytes {
		return fmt.Errorf("%w: %d bytes, limit is %d", ErrTooLarge, len(b), lim.MaxBytes)
	}
	crc := h.ComputeCRC()
	if h.CRC() != crc {
		return fmt.Errorf("%w: stored CRC is %#08x, computed CRC is %#08x", ErrCorrupt, h.CRC(), crc)
	}
	if n := len(b) - h.Size(); n > 0 {
		return fmt.Errorf("%w: %d bytes after the batch", ErrInvalidRecord, n)
	}
	if err := h.validateCounts(); err != nil {
		return err
	}
	if err := h.validateAttributes(); err != nil {
		return err
	}
	if !hasCodecHeader(h.Codec(), h.Records()) {
		return fmt.Errorf("%w: records are not in %s format", ErrInvalidRecord, h.Codec())
	}
	return nil
}

// validateFrame checks that b starts with a complete v2 batch and that no second batch follows it. A truncated batch is
// ErrNotOneBatch, because Kafka sees no batch there. An impossible length is ErrCorrupt.
func validateFrame(b []byte) error {
	if len(b) < HeaderSize {
		if len(b) == 0 {
			return fmt.Errorf("%w: the record set is empty", ErrNotOneBatch)
		}
		// A message in an old format has its magic at the same position, and can be shorter than a v2 header.
		if len(b) > posMagic && b[posMagic] < 2 {
			return fmt.Errorf("%w %d", ErrUnsupportedMagic, b[posMagic])
		}
		return fmt.Errorf("%w: %d bytes are less than a batch header", ErrNotOneBatch, len(b))
	}
	h := Batch(b)
	switch m := h.Magic(); m {
	case 2: // the only supported format
	case 0, 1:
		return fmt.Errorf("%w %d", ErrUnsupportedMagic, m)
	default:
		return fmt.Errorf("%w: invalid magic %d", ErrCorrupt, m)
	}
	switch n := h.Length(); {
	case n < minLength: // too short even for a batch without records
		return fmt.Errorf("%w: invalid length %d", ErrCorrupt, n)
	case h.Size() > len(b):
		return fmt.Errorf("%w: batch of %d bytes is truncated to %d", ErrNotOneBatch, h.Size(), len(b))
	}
	// Trailing bytes that are not a complete batch pass here. Validate refuses them after it has checked the CRC.
	if _, _, err := Next(b[h.Size():]); err == nil {
		return fmt.Errorf("%w: a second batch begins after %d bytes", ErrNotOneBatch, h.Size())
	}
	return nil
}

// validateCounts checks the record count of a producer's batch against its offset range and its size.
func (b Batch) validateCounts() error {
	count := b.Count()
	switch {
	case count < 1:
		return fmt.Errorf("%w: invalid record count %d", ErrInvalidRecord, count)
	case b.LastOffsetDelta() != count-1:
		return fmt.Errorf("%w: last offset delta %d does not match the record count %d", ErrInvalidRecord, b.LastOffsetDelta(), count)
	case !b.recordsCanFit():
		return fmt.Errorf("%w: %d records cannot fit in %d bytes", ErrInvalidRecord, count, b.Size()-HeaderSize)
	}
	return nil
}

// recordsCanFit reports whether the bytes after the header could decompress to Count records of the smallest size.
func (b Batch) recordsCanFit() bool {
	return int64(b.Count())*minRecordSize <= maxExpansion(b.Codec(), int64(b.Size()-HeaderSize))
}

// maxExpansion returns the largest size to which n bytes in codec c can decompress. The factors are the highest
// compression ratios that the formats can express.
func maxExpansion(c Codec, n int64) int64 {
	switch c {
	case Gzip:
		return n * 1032
	case Snappy:
		return n * maxSnappyRatio
	case LZ4:
		return n * 255
	case Zstd:
		return (n/4 + 1) * zstdMaxBlock // a block takes at least 4 bytes
	}
	return n
}

// validateAttributes checks that a producer may set the batch's attributes, and that its producer fields agree with them.
func (b Batch) validateAttributes() error {
	attrs := b.Attributes()
	lacksEpochOrSequence := b.ProducerEpoch() < 0 || b.BaseSequence() < 0
	switch {
	case attrs&attrControl != 0:
		return fmt.Errorf("%w: clients may not write control batches", ErrInvalidRecord)
	case b.Codec() > Zstd:
		return fmt.Errorf("%w: %d", ErrUnsupportedCodec, b.Codec())
	case attrs&^knownAttributes != 0:
		return fmt.Errorf("%w: unsupported bits in attributes %#04x", ErrInvalidRecord, uint16(attrs))
	case b.HasProducer() && lacksEpochOrSequence:
		return fmt.Errorf("%w: producer %d has a negative epoch (%d) or sequence (%d)",
			ErrInvalidRecord, b.ProducerID(), b.ProducerEpoch(), b.BaseSequence())
	case attrs&attrTransactional != 0 && !b.HasProducer():
		return fmt.Errorf("%w: transactional batch without producer id", ErrInvalidRecord)
	}
	return nil
}

// ValidateStored checks the header of a whole batch that was fetched from another cluster to mirror a topic. Unlike a
// producer's batch, it may be a transaction marker, and may have lost records to compaction. ValidateStored checks neither
// the CRC nor the records.
func (b Batch) ValidateStored() error {
	_, isMarker := b.Marker()
	count := b.Count()
	isSingleMarker := isMarker && count == 1 && b.Size() <= maxStoredMarkerBytes
	switch {
	case b.BaseOffset() < 0 || b.LastOffsetDelta() < 0 || b.NextOffset() <= b.BaseOffset():
		return fmt.Errorf("%w: invalid offsets", ErrInvalidRecord)
	// Compaction may leave fewer records than offsets, but never more.
	case count < 0 || int64(count) > int64(b.LastOffsetDelta())+1 || !b.recordsCanFit():
		return fmt.Errorf("%w: invalid record count %d", ErrInvalidRecord, count)
	case b.Codec() > Zstd:
		return fmt.Errorf("%w: %d", ErrUnsupportedCodec, b.Codec())
	// attrHidden is Millrace's own bit, for a batch with records that consumers must not see.
	case b.Attributes()&^(knownAttributes|attrControl|attrDeleteHorizon|attrHidden) != 0:
		return fmt.Errorf("%w: unsupported bits in attributes %#04x", ErrInvalidRecord, uint16(b.Attributes()))
	case b.IsControl() && count > 0 && !isSingleMarker: // count is 0 if compaction has removed the marker
		return fmt.Errorf("%w: a control batch that is not a transaction marker", ErrInvalidRecord)
	// A ResetMarker is exempt. The broker appends it to make the log forget all producers, so it has no producer of its own.
	case b.IsTransactional() && !b.HasProducer() && !b.IsResetMarker():
		return fmt.Errorf("%w: transactional batch without producer id", ErrInvalidRecord)
	}
	return nil
}

// maxStoredMarkerBytes is the size of the largest marker batch that ValidateStored accepts. A marker has 78 bytes today, and
// the rest leaves room for later versions.
const maxStoredMarkerBytes = 1024
