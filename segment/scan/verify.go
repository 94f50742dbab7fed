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
	// unreadableCost is how many bytes an unreadable block counts for when a scan is paced.
	unreadableCost = 4096
)

// SkipUnreadableBlocks makes s skip unreadable blocks, until there are too many or pace returns false.
func (s *Scanner) SkipUnreadableBlocks(pace func(n int64) bool) {
	unreadable := 0
	s.SkipUnreadable = func() bool {
		unreadable++
		return unreadable <= maxUnreadableBlocks && pace(unreadableCost)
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
	Known                        []CorruptRange                 // ranges to skip
	Accept                       func(b batch.Batch) bool       // a further condition for a valid batch; may be nil
	OnBatch                      func(b batch.Batch, pos int64) // called with each valid batch; may be nil
	Pace                         func(n int64) bool             // called after n bytes; false stops Run; may be nil

	// Results of Run.
	Found     []CorruptRange // without the known ones
	ReadBytes int64
	Stopped   bool // by Pace
}

func (v *Verifier) pace(n int64) bool { return v.Pace == nil || v.Pace(n) }

// Run verifies the segment. It returns an error only if the file cannot be read to its end.
func (v *Verifier) Run() error {
	v.Scanner.SkipUnreadableBlocks(v.pace)
	pos, least := int64(0), v.BaseOffset // the position of the next batch, and the lowest base offset that it may have
	// last holds pos and least as they were for the previous batch, and the base offset of that batch.
	var last struct{ pos, least, base int64 }
	for pos < v.Size {
		if i := slices.IndexFunc(v.Known, func(r CorruptRange) bool { return r.From <= pos && pos < r.To }); i >= 0 {
			pos, least = v.Known[i].To, v.Known[i].ToOffset
			continue
		}
		b, err := v.validBatch(pos, least)
		if err == nil && b == nil {
			v.Scanner.Invalidate() // read it from the disk once more
			b, err = v.validBatch(pos, least)
		}
		if err == nil && b == nil && last.base > last.least { // the previous batch followed a gap
			if base, yes, err := v.previousMisplaced(pos, last.least, least); err != nil {
				return err
			} else if yes {
				v.Found = append(v.Found, CorruptRange{From: last.pos, To: pos, FromOffset: last.least, ToOffset: base})
				least = base
				last.least, last.base = base, base
				continue
			}
		}
		if err != nil {
			return err
		}
		last.pos, last.least = pos, least
		last.base = least
		if b != nil {
			last.base = b.BaseOffset()
			pos, least = pos+int64(b.Size()), b.NextOffset()
			if v.OnBatch != nil {
				v.OnBatch(b, last.pos)
			}
		} else {
			if pos, least, err = v.ResumeAfter(pos, least); err != nil {
				return err
			}
			v.Found = append(v.Found, CorruptRange{From: last.pos, To: pos, FromOffset: last.least, ToOffset: least})
		}
		v.ReadBytes += pos - last.pos
		if !v.pace(pos - last.pos) {
			v.Stopped = true
			return nil
		}
	}
	return nil
}

// validBatch returns the valid batch at pos, or nil if there is none.
func (v *Verifier) validBatch(pos, least int64) (batch.Batch, error) {
	b, err := v.Scanner.BatchAt(pos, least, math.MinInt32, true)
	if err != nil || b == nil || b.NextOffset() > v.NextOffset {
		return nil, err
	}
	if v.Accept != nil && !v.Accept(b) {
		return nil, nil
	}
	return b, nil
}

// previousMisplaced reports whether the batch before pos has a corrupt base offset, a field that the CRC does not
// cover. That is the case if the batch at pos is valid and begins in [before, least), among the offsets that the
// previous batch skips or claims. offset is the base offset of the batch at pos.
func (v *Verifier) previousMisplaced(pos, before, least int64) (offset int64, yes bool, err error) {
	b, err := v.Scanner.BatchAt(pos, before, math.MinInt32, true)
	if err != nil || b == nil || b.BaseOffset() >= least {
		return 0, false, err
	}
	return b.BaseOffset(), true, nil
}

// ResumeAfter returns the position and offset at which the log continues after a corrupt batch at pos.
func (v *Verifier) ResumeAfter(pos, least int64) (next, offset int64, err error) {
	// Usually the length field is intact and leads to the next batch. Trying that first avoids searching the bytes in
	// between, where the value of a record could look like a batch.
	if h, err := v.Scanner.BatchAt(pos, least, math.MinInt32, false); err != nil {
		return 0, 0, err
	} else if h != nil {
		at := pos + int64(h.Size())
		if at == v.Size {
			return v.Size, v.NextOffset, nil
		}
		if b, err := v.Scanner.BatchAt(at, least, math.MinInt32, true); err != nil {
			return 0, 0, err
		} else if b != nil && b.NextOffset() <= v.NextOffset {
			return at, b.BaseOffset(), nil
		}
	}
	at, found, _, err := v.Scanner.Next(pos+1, least, math.MinInt32)
	if err != nil || !found {
		return v.Size, v.NextOffset, err
	}
	b, err := v.Scanner.BatchAt(at, least, math.MinInt32, false)
	if err != nil || b == nil || b.NextOffset() > v.NextOffset {
		return v.Size, v.NextOffset, err
	}
	return at, b.BaseOffset(), nil
}
