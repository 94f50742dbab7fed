package stream

import (
	"math/bits"
	"sync"
)

// Pooled buffers have capacities that are powers of two.
const (
	minPooledShift = 8
	maxPooledShift = 23
	maxPooledBytes = 1 << maxPooledShift
)

var bufferPools [maxPooledShift + 1]sync.Pool

// buffer holds the batches of one frame.
type buffer struct {
	bytes  []byte
	memory reservation
}

// getBuffer returns a buffer of length n, which must be between 1 and maxPooledBytes.
func getBuffer(n int) *buffer {
	shift := max(bits.Len(uint(n-1)), minPooledShift)
	b, ok := bufferPools[shift].Get().(*buffer)
	if !ok {
		b = &buffer{bytes: make([]byte, 1<<shift)}
	}
	b.bytes = b.bytes[:n]
	return b
}

// bufferBytes returns the most memory that a buffer of length n takes. A buffer that is too large for the pools counts
// twice, because it is copied as it grows.
func bufferBytes(n int) int64 {
	if n > maxPooledBytes {
		return 2 * int64(n)
	}
	return 1 << max(bits.Len(uint(n-1)), minPooledShift)
}

// Release releases the buffer's reservation, and returns the buffer to its pool unless it has grown too large. b may be nil.
func (b *buffer) Release() {
	if b == nil {
		return
	}
	b.memory.release()
	if cap(b.bytes) <= maxPooledBytes {
		bufferPools[bits.Len(uint(cap(b.bytes)))-1].Put(b)
	}
}
