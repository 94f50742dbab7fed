package producer

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
)

// This file encodes and decodes snapshots. The package comment shows the layout. A snapshot file has two parts:
//
//   - Kafka's part has each producer with its newest batch. The names of its constants begin with "snapshot".
//   - The Millrace section follows. It has each producer's older batches, the ended transactions, and abortsEnd. The names of
//     its constants begin with "section".
//
// An ended transaction is one whose marker is in the log, but not yet below the high watermark. abortsEnd is the offset after
// the log's last abort marker.

// ErrCorrupt means that a snapshot is corrupt. The caller should rebuild the state from an older snapshot or from the
// start of the log.
var ErrCorrupt = errors.New("corrupt producer snapshot")

const (
	snapshotVersion = 1
	sectionVersion  = 1
	sectionMagic    = "MRPS"

	// Byte positions in the file.
	snapshotCRCPos   = 2
	snapshotCountPos = 6 // the CRC covers everything from here on

	// Sizes of the parts of the file.
	snapshotHeaderBytes   = 10    // version, CRC and count
	snapshotProducerBytes = 46    // one producer with its newest batch
	sectionHeaderBytes    = 4 + 2 // magic and version
	sectionProducerBytes  = 9     // lastAppendMs and the number of older batches
	sectionBatchBytes     = 24    // one older batch
	sectionEndedTxnBytes  = 16    // one ended transaction
	sectionAbortsEndBytes = 8     // abortsEnd, which is optional; it is too short to be mistaken for an ended transaction

	maxSnapshotBytes = snapshotHeaderBytes + sectionHeaderBytes +
		maxProducers*(snapshotProducerBytes+sectionProducerBytes+(Window-1)*sectionBatchBytes) +
		maxEndedTxns*sectionEndedTxnBytes + sectionAbortsEndBytes
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// SnapshotBytes returns the minimum size of a snapshot of the state, which assumes one batch for each producer.
func (s *State) SnapshotBytes() int {
	return snapshotHeaderBytes + sectionHeaderBytes + len(s.producers)*(snapshotProducerBytes+sectionProducerBytes)
}

// AppendSnapshot appends a snapshot of the state to dst. The package comment describes the format.
func (s *State) AppendSnapshot(dst []byte) []byte {
	be := binary.BigEndian
	start := len(dst)
	olderBatches := 0

	// Kafka's part: the header, and each producer with its newest batch.
	dst = slices.Grow(dst, s.SnapshotBytes())
	dst = be.AppendUint16(dst, snapshotVersion)
	dst = be.AppendUint32(dst, 0) // the CRC, which is filled in at the end
	dst = be.AppendUint32(dst, uint32(len(s.producers)))
	for p := s.byAge.First; p != nil; p = p.Next {
		last := Entry{LastSequence: -1, LastOffset: -1, BaseOffset: -1} // stands for no batch
		// p.batches[:p.batchCount] are the remembered batches, oldest first.
		if p.batchCount > 0 {
			last = p.batches[p.batchCount-1]
		}
		dst = be.AppendUint64(dst, uint64(p.id))
		dst = be.AppendUint16(dst, uint16(p.epoch))
		dst = be.AppendUint32(dst, uint32(last.LastSequence))
		dst = be.AppendUint64(dst, uint64(last.LastOffset))
		dst = be.AppendUint32(dst, uint32(last.offsetDelta()))
		dst = be.AppendUint64(dst, uint64(p.lastTimestampMs))
		dst = be.AppendUint32(dst, uint32(p.coordinatorEpoch))
		dst = be.AppendUint64(dst, uint64(p.txnFirstOffset))
		olderBatches += max(p.batchCount-1, 0)
	}

	// The Millrace section: each producer's older batches, the ended transactions, and abortsEnd.
	dst = slices.Grow(dst, sectionHeaderBytes+len(s.producers)*sectionProducerBytes+olderBatches*sectionBatchBytes)
	dst = append(dst, sectionMagic...)
	dst = be.AppendUint16(dst, sectionVersion)
	for p := s.byAge.First; p != nil; p = p.Next {
		older := p.batches[:max(p.batchCount-1, 0)]
		dst = be.AppendUint64(dst, uint64(p.lastAppendMs))
		dst = append(dst, byte(len(older)))
		for i := range older {
			e := &older[i]
			dst = be.AppendUint32(dst, uint32(e.LastSequence))
			dst = be.AppendUint64(dst, uint64(e.LastOffset))
			dst = be.AppendUint32(dst, uint32(e.offsetDelta()))
			dst = be.AppendUint64(dst, uint64(e.TimestampMs))
		}
	}
	for _, t := range s.endedTxns {
		dst = be.AppendUint64(dst, uint64(t.firstOffset))
		dst = be.AppendUint64(dst, uint64(t.markerOffset))
	}
	// abortsEnd is left out if it is 0 and no producer uses transactions. With transactions, even 0 must be written, because
	// DecodeSnapshot would take a missing field to mean that the aborts are unknown.
	if s.abortsEnd > 0 || s.UsesTxns() {
		dst = be.AppendUint64(dst, uint64(s.abortsEnd))
	}

	crc := crc32.Checksum(dst[start+snapshotCountPos:], castagnoli)
	be.PutUint32(dst[start+snapshotCRCPos:], crc)
	return dst
}

// ReadSnapshot replaces the state with the snapshot at path. After an error, which is ErrCorrupt if the file is
// corrupt, the state is unchanged.
func (s *State) ReadSnapshot(path string) error {
	fi, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("read producer snapshot: %w", err)
	}
	if fi.Size() > maxSnapshotBytes {
		return fmt.Errorf("%w: %s: %d bytes", ErrCorrupt, path, fi.Size())
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read producer snapshot: %w", err)
	}
	if err := s.DecodeSnapshot(b); err != nil {
		return fmt.Errorf("%w: %s", err, path)
	}
	return nil
}

// DecodeSnapshot replaces the state with the snapshot in b, or leaves it unchanged and returns ErrCorrupt.
func (s *State) DecodeSnapshot(b []byte) error {
	be := binary.BigEndian
	if len(b) < snapshotHeaderBytes {
		return fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	if v := int16(be.Uint16(b)); v != snapshotVersion {
		return fmt.Errorf("%w: version %d", ErrCorrupt, v)
	}
	storedCRC := be.Uint32(b[snapshotCRCPos:])
	computedCRC := crc32.Checksum(b[snapshotCountPos:], castagnoli)
	if storedCRC != computedCRC {
		return fmt.Errorf("%w: stored CRC %#x, computed CRC %#x", ErrCorrupt, storedCRC, computedCRC)
	}
	count := int64(int32(be.Uint32(b[snapshotCountPos:])))
	rest := b[snapshotHeaderBytes:]
	if count < 0 || count > maxProducers || count*snapshotProducerBytes > int64(len(rest)) {
		return fmt.Errorf("%w: %d producers in %d bytes", ErrCorrupt, count, len(b))
	}

	// Decode the producers from both parts of the file, without changing s.
	list := make([]*producer, count)
	byID := make(map[int64]*producer, count)
	for i := range list {
		p, err := decodeProducer(rest[i*snapshotProducerBytes:])
		if err != nil {
			return err
		}
		if byID[p.id] != nil {
			return fmt.Errorf("%w: producer %d appears twice", ErrCorrupt, p.id)
		}
		list[i] = p
		byID[p.id] = p
	}
	rest, err := decodeSection(rest[count*snapshotProducerBytes:], list)
	if err != nil {
		return err
	}

	// Nothing can fail from here on. rest holds the ended transactions, and then possibly abortsEnd.
	s.replace(list, byID)
	for ; len(rest) >= sectionEndedTxnBytes && len(s.endedTxns) < maxEndedTxns; rest = rest[sectionEndedTxnBytes:] {
		s.endedTxns = append(s.endedTxns, endedTxn{firstOffset: int64(be.Uint64(rest)), markerOffset: int64(be.Uint64(rest[8:]))})
	}
	switch {
	case len(rest) == sectionAbortsEndBytes:
		s.abortsEnd = max(int64(be.Uint64(rest)), 0)
	case s.UsesTxns(): // the field is missing, as in Kafka's snapshots, but a transaction may have been aborted
		s.abortsEnd = abortsUnknown
	default:
		s.abortsEnd = 0
	}
	return nil
}

// decodeProducer decodes one producer of Kafka's part. The byte positions of the fields are:
//
//	0 producerID | 8 epoch | 10 lastSequence | 14 lastOffset | 22 offsetDelta |
//	26 timestamp | 34 coordinatorEpoch | 38 txnFirstOffset
func decodeProducer(b []byte) (*producer, error) {
	be := binary.BigEndian
	p := &producer{
		id:               int64(be.Uint64(b)),
		epoch:            int16(be.Uint16(b[8:])),
		lastTimestampMs:  int64(be.Uint64(b[26:])),
		coordinatorEpoch: int32(be.Uint32(b[34:])),
		txnFirstOffset:   int64(be.Uint64(b[38:])),
	}
	p.lastAppendMs = p.lastTimestampMs // decodeSection replaces this estimate, if the file has the section
	if p.id < 0 || p.epoch < 0 || p.txnFirstOffset < -1 {
		return nil, fmt.Errorf("%w: producer %d, epoch %d, transaction from %d", ErrCorrupt, p.id, p.epoch, p.txnFirstOffset)
	}
	if lastSequence := int32(be.Uint32(b[10:])); lastSequence < 0 { // no batch of this epoch
		return p, nil
	}
	e, err := decodeBatch(be.Uint32(b[10:]), be.Uint64(b[14:]), be.Uint32(b[22:]), p.lastTimestampMs)
	if err != nil {
		return nil, fmt.Errorf("producer %d: %w", p.id, err)
	}
	p.add(e)
	return p, nil
}

// decodeBatch checks the stored fields of a batch and returns its Entry.
func decodeBatch(lastSequence uint32, lastOffset uint64, offsetDelta uint32, timestampMs int64) (Entry, error) {
	seq, offset, delta := int32(lastSequence), int64(lastOffset), int32(offsetDelta)
	if seq < 0 || delta < 0 || offset < int64(delta) {
		return Entry{}, fmt.Errorf("%w: batch with last sequence %d, last offset %d, offset delta %d", ErrCorrupt, seq, offset, delta)
	}
	return newEntry(seq, offset, delta, timestampMs), nil
}

// decodeSection adds the time of the last append and the older batches to each producer in list, and returns the rest of
// the Millrace section. A missing section, or a section of another version, is no error: list stays unchanged and rest
// is nil.
func decodeSection(b []byte, list []*producer) (rest []byte, err error) {
	be := binary.BigEndian
	if len(b) < sectionHeaderBytes || string(b[:len(sectionMagic)]) != sectionMagic {
		return nil, nil
	}
	if version := int16(be.Uint16(b[len(sectionMagic):])); version != sectionVersion {
		return nil, nil
	}
	b = b[sectionHeaderBytes:]
	for _, p := range list {
		if len(b) < sectionProducerBytes {
			return nil, fmt.Errorf("%w: section ends before producer %d", ErrCorrupt, p.id)
		}
		p.lastAppendMs = int64(be.Uint64(b))
		older := int(b[8])
		b = b[sectionProducerBytes:]
		lacksNewestBatch := older > 0 && p.batchCount == 0
		if older >= Window || lacksNewestBatch || len(b) < older*sectionBatchBytes {
			return nil, fmt.Errorf("%w: producer %d: %d older batches in %d bytes", ErrCorrupt, p.id, older, len(b))
		}
		if older == 0 {
			continue
		}
		// So far p has one batch, the newest, from Kafka's part. Take it out, add the older batches, and add it again.
		newest := p.batches[0]
		p.batchCount = 0
		for range older {
			// The byte positions are: 0 lastSequence | 4 lastOffset | 12 offsetDelta | 16 timestamp
			e, err := decodeBatch(be.Uint32(b), be.Uint64(b[4:]), be.Uint32(b[12:]), int64(be.Uint64(b[16:])))
			if err != nil {
				return nil, fmt.Errorf("producer %d: %w", p.id, err)
			}
			p.add(e)
			b = b[sectionBatchBytes:]
		}
		p.add(newest)
	}
	return b, nil
}

// replace makes the producers in list the state, and derives the open transactions from them. byID maps the same
// producers by their ID. It drops the ended transactions and those that are being verified (guards). It keeps the
// expected retries and the Budget.
func (s *State) replace(list []*producer, byID map[int64]*producer) {
	slices.SortStableFunc(list, func(a, b *producer) int { return cmp.Compare(a.lastAppendMs, b.lastAppendMs) })
	s.producers = byID
	s.byAge.First, s.byAge.Last = nil, nil
	s.openTxns, s.endedTxns = nil, nil
	s.guards = nil
	s.reportProducerCount(len(s.producers)) // reports the new number to the Budget
	for _, p := range list {
		s.byAge.Push(p)
		if p.txnFirstOffset >= 0 {
			s.openTxns = append(s.openTxns, openTxn{firstOffset: p.txnFirstOffset, producerID: p.id})
		}
	}
	slices.SortFunc(s.openTxns, func(a, b openTxn) int { return cmp.Compare(a.firstOffset, b.firstOffset) })
}
