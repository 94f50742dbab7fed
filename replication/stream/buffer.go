package stream

import (
	"math/bits"
	"sync"
)

// Pooled buffers have capacities that are powers of two, from 1<<minPooledShift (256 bytes) to 1<<maxPooledShift (8 MiB).
const (
	minPooledShift = 8
	maxPooledShift = 23
	maxPooledBytes = 1 << maxPooledShift
)

// bufferPools[i] holds buffers with a capacity of at least 1<<i bytes.
var bufferPools [maxPooledShift + 1]sync.Pool

// buffer holds the record batches of one frame, the message in which a leader sends batches to a follower.
type buffer struct {
	bytes  []byte
	memory reservation // what the buffer is charged against a limit of Memory; zero unless the caller of getBuffer sets it
}

// getBuffer returns a buffer of length n, which must be between 1 and maxPooledBytes.
func getBuffer(n int) *buffer {
	shift := max(bits.Len(uint(n-1)), minPooledShift) // 1<<shift is the smallest pooled capacity that fits n
	b, ok := bufferPools[shift].Get().(*buffer)
	if !ok {
		b = &buffer{bytes: make([]byte, 1<<shift)}
	}
	b.bytes = b.bytes[:n]
	return b
}

// bufferBytes returns the most memory that a buffer of length n takes. A buffer that is too large for the pools counts
// twice, because input.readBatches grows it in steps, and the old and the new array both exist during each copy.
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
		shift := bits.Len(uint(cap(b.bytes))) - 1 // rounds down, so the capacity is at least 1<<shift
		bufferPools[shift].Put(b)
	}
}
