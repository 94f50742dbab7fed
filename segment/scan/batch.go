package scan

import (
	"hash/crc32"

	"millrace/segment/batch"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	magicPos = 16 // the position of the magic byte in a batch
	magicV2  = 2  // the magic byte of message format v2, the only supported format
)

// Values for the parameter checkCRC of BatchAt.
const (
	withCRC    = true
	headerOnly = false
)

// BatchAt returns the batch at pos. A batch must have magic 2, lie within the file, and have a base offset and leader
// epoch of at least minOffset and minEpoch. If checkCRC is set, its CRC must match too and the result is the whole
// batch; otherwise the result is only the header. The result is valid until the next call of the Scanner.
//
// If there is no such batch, BatchAt returns nil and no error. An error means that the file could not be read.
func (s *Scanner) BatchAt(pos, minOffset int64, minEpoch int32, checkCRC bool) (batch.Batch, error) {
	h, err := s.Bytes(pos, batch.HeaderSize)
	if err != nil || len(h) < batch.HeaderSize {
		return nil, err
	}
	b := batch.Batch(h)
	size := int64(b.Length()) + batch.LogOverhead
	isPlausible := b.Magic() == magicV2 && size >= batch.HeaderSize && pos+size <= s.fileSize && b.LastOffsetDelta() >= 0
	isInOrder := b.BaseOffset() >= minOffset && b.LeaderEpoch() >= minEpoch
	if !isPlausible || !isInOrder {
		return nil, nil
	}
	if !checkCRC {
		return b, nil
	}
	if size > WindowBytes {
		// The batch is larger than the window, the Scanner's read buffer. Its length may be corrupt, so check the CRC in
		// pieces before the window grows to that length.
		if ok, err := s.CheckCRC(pos, size); err != nil || !ok {
			return nil, err
		}
	}
	whole, err := s.Bytes(pos, int(size))
	if err != nil || int64(len(whole)) < size {
		return nil, err
	}
	b = batch.Batch(whole)
	if crc32.Checksum(b[batch.CRCStart:], castagnoli) != b.CRC() {
		return nil, nil
	}
	return b, nil
}

// CheckCRC reports whether the batch of size bytes at pos matches its CRC. It reads a piece at a time.
func (s *Scanner) CheckCRC(pos, size int64) (bool, error) {
	h, err := s.Bytes(pos, batch.HeaderSize)
	if err != nil || len(h) < batch.HeaderSize {
		return false, err
	}
	return s.matchesCRC(pos+batch.CRCStart, pos+size, castagnoli, batch.Batch(h).CRC())
}

// matchesCRC reports whether bytes [from, to) have the checksum want. It never makes the window grow.
func (s *Scanner) matchesCRC(from, to int64, table *crc32.Table, want uint32) (bool, error) {
	var sum uint32
	for from < to {
		piece, err := s.Bytes(from, int(min(to-from, WindowBytes/2)))
		if err != nil || len(piece) == 0 {
			return false, err
		}
		sum = crc32.Update(sum, table, piece)
		from += int64(len(piece))
	}
	return sum == want, nil
}

// maxOffsetGap is larger than any real gap between the offsets of two batches in a segment. It lets Next rule out false
// headers cheaply. Many positions in compressed records look like a header, and checking the CRC of each would mean reading
// its whole batch. In nearly all false headers, the base offset is at least maxOffsetGap above the lowest possible one.
const maxOffsetGap = 1 << 40

// Next returns the position of the first valid batch at or after pos, trying every byte position. minOffset and minEpoch
// are as for BatchAt. If there is no valid batch, found is false, and onlyZeros reports whether the rest of the file
// holds only zeros.
func (s *Scanner) Next(pos, minOffset int64, minEpoch int32) (batchPos int64, found, onlyZeros bool, err error) {
	onlyZeros = true
	// Search one chunk at a time, and skip the parts of the file that were never written. The chunks overlap, so that a
	// header that begins at the end of one chunk is complete in the next.
	for pos = s.skipHole(pos); pos < s.fileSize; pos = s.skipHole(pos) {
		chunk, err := s.Bytes(pos, min(WindowBytes/2, int(s.fileSize-pos)))
		if err != nil {
			return 0, false, false, err
		}
		if len(chunk) == 0 {
			break
		}
		if AllZero(chunk) {
			pos += max(int64(len(chunk)-batch.HeaderSize), 1) // a header may begin with the last zeros of this chunk
			continue
		}
		onlyZeros = false
		// Checking a candidate overwrites the Scanner's window, into which chunk points, so collect all of them first.
		candidates := s.plausibleHeaders(chunk, pos, minOffset)
		for _, c := range candidates {
			b, err := s.BatchAt(c, minOffset, minEpoch, withCRC)
			if err != nil {
				return 0, false, false, err
			}
			if b != nil {
				return c, true, false, nil
			}
		}
		pos += int64(max(len(chunk)-batch.HeaderSize+1, 1)) // to the first header that is not complete in this chunk
	}
	return 0, false, onlyZeros, nil
}

// plausibleHeaders returns the file positions of everything in chunk that looks like a complete batch header. chunk begins
// at the file position pos. plausibleHeaders checks no CRC, and does not read the file.
func (s *Scanner) plausibleHeaders(chunk []byte, pos, minOffset int64) (positions []int64) {
	for i := 0; i+batch.HeaderSize <= len(chunk); i++ {
		if chunk[i+magicPos] != magicV2 {
			continue
		}
		b := batch.Batch(chunk[i:])
		size := int64(b.Length()) + batch.LogOverhead
		isPlausible := size >= batch.HeaderSize && pos+int64(i)+size <= s.fileSize && b.LastOffsetDelta() >= 0
		isInOrder := b.BaseOffset() >= minOffset && b.BaseOffset()-minOffset < maxOffsetGap
		if isPlausible && isInOrder {
			positions = append(positions, pos+int64(i))
		}
	}
	return positions
}
