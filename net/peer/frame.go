package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrFrameTooLarge means that a frame's size is above the reader's limit. The connection must be closed.
var ErrFrameTooLarge = errors.New("frame is too large")

// minGrowth is the first step in which ReadFrame grows its buffer.
const minGrowth = 64 << 10

// ReadFrame reads a four-byte size and that many bytes, which it returns in buf's memory if they fit. The buffer grows
// as the bytes arrive, so a peer cannot cause a large allocation by claiming a size. The error is io.EOF only if the
// input ends between frames.
func ReadFrame(r io.Reader, buf []byte, limit int) ([]byte, error) {
	buf = slices.Grow(buf[:0], 4)[:4]
	if _, err := io.ReadFull(r, buf); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint32(buf))
	if size > limit {
		return nil, fmt.Errorf("%w: %d bytes, but the limit is %d", ErrFrameTooLarge, size, limit)
	}
	for buf = buf[:0]; len(buf) < size; {
		have := len(buf)
		buf = slices.Grow(buf, min(size-have, max(have, minGrowth)))
		buf = buf[:min(size, cap(buf))]
		if _, err := io.ReadFull(r, buf[have:]); err == io.EOF {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			return nil, err
		}
	}
	return buf, nil
}
