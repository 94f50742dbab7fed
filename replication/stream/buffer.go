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
type buffer struct{ bytes []byte }

// getBuffer returns a buffer of length n, which must be between 1 and maxPooledBytes.
func getBuffer(n int) *buffer {
	shift := max(bits.Len(uint(n-1)), minPooledShift)
	b, ok := bufferPools[shift].Get().(*buffer)
	if !ok {
		b = &buffer{make([]byte, 1<<shift)}
	}
	b.bytes = b.bytes[:n]
	return b
}

// Release returns the buffer to its pool, unless it has grown too large. b may be nil.
func (b *buffer) Release() {
	if b != nil && cap(b.bytes) <= maxPooledBytes {
		bufferPools[bits.Len(uint(cap(b.bytes)))-1].Put(b)
	}
}
