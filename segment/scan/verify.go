package scan

import (
	"math"
	"slices"

	"millrace/segment/batch"
)

const (
	// maxUnreadableBlocks is how many unreadable blocks one scan skips. With more than that the whole disk is
	// failing, and each attempt may take seconds.
	maxUnreadableBlocks = 1024
	// unreadableCostBytes is how many bytes an unreadable block counts for in the rate limit of a scan.
	unreadableCostBytes = 4096
	// anyEpoch is the minEpoch with which Scanner.BatchAt and Scanner.Next accept every leader epoch.
	anyEpoch = math.MinInt32
)

// SkipUnreadableBlocks makes s skip unreadable blocks, until there are too many or pace returns false. pace is the
// caller's rate limit, as in Verifier.Pace.
func (s *Scanner) SkipUnreadableBlocks(pace func(n int64) bool) {
	unreadable := 0
	s.SkipUnreadable = func() bool {
		unreadable++
		return unreadable <= maxUnreadableBlocks && pace(unreadableCostBytes)
	}
}

// CorruptRange is a corrupt part of a segment. Bytes [From, To) hold no valid batch, and offsets [FromOffset, ToOffset)
// are lost with them.
type CorruptRange struct {
	From, To             int64
	FromOffset, ToOffset int64
}

// Verifier checks the CRC of each batch in a segment whose size and offsets are known, and finds its corrupt ranges.
// Unreadable blocks count as corrupt.
type Verifier struct {
	Scanner                      *Scanner
	Size, BaseOffset, NextOffset int64                          // of the segment
	Known                        []CorruptRange                 // corrupt ranges that were found earlier; Run skips them
	Accept                       func(b batch.Batch) bool       // a further condition for a valid batch; may be nil
	OnBatch                      func(b batch.Batch, pos int64) // called with each valid batch; may be nil
	Pace                         func(n int64) bool             // rate limit for n bytes read; false stops Run; may be nil

	// Results of Run.
	Found     []CorruptRange // the corrupt ranges, except those in Known
	ReadBytes int64
	Stopped   bool // Pace has ended the run early
}

func (v *Verifier) pace(n int64) bool { return v.Pace == nil || v.Pace(n) }

// Run verifies the segment. It returns an error only if the file cannot be read to its end.
//
// Run goes from batch to batch. A valid batch has a correct CRC, and begins at or after the offset at which the previous one
// ends. Outside the Known ranges, each position is one of three cases:
//
//  1. The batch is valid.
//  2. The batch only seems invalid, because the previous one has a corrupt base offset. The CRC does not cover that field, and
//     too high a value looks like a gap left by compaction. Suppose that a batch has offsets 10-19, and a flipped bit makes
//     them 74-83. The intact next batch begins at 20, which is below 84. Run then reports the previous batch as corrupt.
//  3. The batch is corrupt. A corrupt range extends from it to the next valid batch.
func (v *Verifier) Run() error {
	v.Scanner.SkipUnreadableBlocks(v.pace)
	pos := int64(0)           // the position of the next batch
	minOffset := v.BaseOffset // the lowest base offset that the next batch may have
	// prev describes the previous batch or corrupt range.
	var prev struct {
		pos       int64
		minOffset int64 // the lowest base offset that it could have had
		base      int64 // its base offset; above prev.minOffset if it followed a gap in the offsets
	}
	for pos < v.Size {
		// Skip a range that is already known to be corrupt.
		if i := slices.IndexFunc(v.Known, func(r CorruptRange) bool { return r.From <= pos && pos < r.To }); i >= 0 {
			pos, minOffset = v.Known[i].To, v.Known[i].ToOffset
			continue
		}
		b, err := v.validBatchWithRetry(pos, minOffset)
		if err != nil {
			return err
		}
		// Case 2: blame the previous batch, and try pos again.
		prevFollowedGap := prev.base > prev.minOffset
		if b == nil && prevFollowedGap {
			base, misplaced, err := v.previousMisplaced(pos, prev.minOffset, minOffset)
			if err != nil {
				return err
			}
			if misplaced {
				v.Found = append(v.Found, CorruptRange{From: prev.pos, To: pos, FromOffset: prev.minOffset, ToOffset: base})
				minOffset = base
				prev.minOffset, prev.base = base, base // no gap remains, so the retry does not come here again
				continue
			}
		}
		// Cases 1 and 3: advance past the valid batch or the corrupt range, which becomes prev.
		prev.pos, prev.minOffset = pos, minOffset
		prev.base = minOffset
		if b != nil {
			prev.base = b.BaseOffset()
			pos, minOffset = pos+int64(b.Size()), b.NextOffset()
			if v.OnBatch != nil {
				v.OnBatch(b, prev.pos)
			}
		} else {
			if pos, minOffset, err = v.ResumeAfter(pos, minOffset); err != nil {
				return err
			}
			v.Found = append(v.Found, CorruptRange{From: prev.pos, To: pos, FromOffset: prev.minOffset, ToOffset: minOffset})
		}
		v.ReadBytes += pos - prev.pos
		if !v.pace(pos - prev.pos) {
			v.Stopped = true
			return nil
		}
	}
	return nil
}

// validBatchWithRetry is validBatch, but reads the bytes once more before they count as corrupt.
func (v *Verifier) validBatchWithRetry(pos, minOffset int64) (batch.Batch, error) {
	b, err := v.validBatch(pos, minOffset)
	if err == nil && b == nil {
		v.Scanner.Invalidate() // drops the buffered bytes
		return v.validBatch(pos, minOffset)
	}
	return b, err
}

// validBatch returns the valid batch at pos, or nil if there is none.
func (v *Verifier) validBatch(pos, minOffset int64) (batch.Batch, error) {
	b, err := v.Scanner.BatchAt(pos, minOffset, anyEpoch, withCRC)
	if err != nil || b == nil || b.NextOffset() > v.NextOffset {
		return nil, err
	}
	if v.Accept != nil && !v.Accept(b) {
		return nil, nil
	}
	return b, nil
}

// previousMisplaced reports whether the batch before pos has a corrupt base offset, a field that the CRC does not cover.
// That is the case if the batch at pos is valid, except that its base offset is in [prevMinOffset, minOffset). The
// previous batch cannot really end at minOffset then. offset is the base offset of the batch at pos.
func (v *Verifier) previousMisplaced(pos, prevMinOffset, minOffset int64) (offset int64, misplaced bool, err error) {
	b, err := v.Scanner.BatchAt(pos, prevMinOffset, anyEpoch, withCRC)
	if err != nil || b == nil || b.BaseOffset() >= minOffset {
		return 0, false, err
	}
	return b.BaseOffset(), true, nil
}

// ResumeAfter returns the position and offset at which the log continues after a corrupt batch at pos. minOffset is the
// lowest base offset that the next batch may have. If no valid batch follows, the result is the end of the segment.
func (v *Verifier) ResumeAfter(pos, minOffset int64) (resumePos, resumeOffset int64, err error) {
	// Usually the length field is intact and leads to the next batch. Trying that first avoids searching the bytes in
	// between, where the value of a record could look like a batch.
	header, err := v.Scanner.BatchAt(pos, minOffset, anyEpoch, headerOnly)
	if err != nil {
		return 0, 0, err
	}
	if header != nil {
		at := pos + int64(header.Size())
		if at == v.Size {
			return v.Size, v.NextOffset, nil
		}
		b, err := v.Scanner.BatchAt(at, minOffset, anyEpoch, withCRC)
		if err != nil {
			return 0, 0, err
		}
		if b != nil && b.NextOffset() <= v.NextOffset {
			return at, b.BaseOffset(), nil
		}
	}
	// The header does not lead to a valid batch, so try every later position.
	at, found, _, err := v.Scanner.Next(pos+1, minOffset, anyEpoch)
	if err != nil || !found {
		return v.Size, v.NextOffset, err
	}
	b, err := v.Scanner.BatchAt(at, minOffset, anyEpoch, headerOnly)
	if err != nil || b == nil || b.NextOffset() > v.NextOffset {
		return v.Size, v.NextOffset, err
	}
	return at, b.BaseOffset(), nil
}
