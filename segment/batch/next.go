package batch

import (
	"fmt"
	"io"
	"iter"
)

// minLength is the value of the length field in a batch without records.
const minLength = HeaderSize - LogOverhead

// Next returns the first batch in b and its size in bytes. It checks only the length field and the magic byte.
//
// It returns io.EOF if b is empty, and ErrCorrupt if b does not start with a batch, for example if it holds zeros. It
// returns ErrShort if b ends inside the batch. size is then the number of bytes known to be needed. That number comes
// from the input and may be up to 2 GiB, so the caller must check it before allocating.
func Next(b []byte) (first Batch, size int, err error) {
	if len(b) == 0 {
		return nil, 0, io.EOF
	}
	if len(b) < HeaderSize {
		return nil, HeaderSize, ErrShort
	}
	h := Batch(b[:HeaderSize])
	if n := h.Length(); n < minLength {
		return nil, 0, fmt.Errorf("%w: invalid length %d", ErrCorrupt, n)
	}
	if m := h.Magic(); m != 2 {
		return nil, 0, fmt.Errorf("%w: invalid magic %d", ErrCorrupt, m)
	}
	size = h.Size()
	if size > len(b) {
		return nil, size, ErrShort
	}
	return Batch(b[:size:size]), size, nil
}

// All yields the batches of b in order. If Next fails with an error other than io.EOF, All yields that error and stops.
func All(b []byte) iter.Seq2[Batch, error] {
	return func(yield func(Batch, error) bool) {
		for {
			first, size, err := Next(b)
			if err == io.EOF {
				return
			}
			if !yield(first, err) || err != nil {
				return
			}
			b = b[size:]
		}
	}
}
