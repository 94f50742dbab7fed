package server

import (
	"math/bits"
	"slices"
	"sync"
)

// Frame buffers come in size classes, four per doubling (512, 640, 768, 896, 1024, 1280, ...), so a frame wastes at
// most a quarter of its size. Each class up to maxPooledBytes has a pool.
//
// The larger classes share one short free list instead. Producers send every size up to their limit, so a pool per class
// would retain memory for all of those sizes. A short list is enough, because a frame is freed as soon as its batches are
// copied to the log, and so few large buffers are in use at once.
const (
	minClassBits   = 9 // the smallest class has 1<<minClassBits bytes
	maxPooledBits  = 18
	maxPooledBytes = 1 << maxPooledBits // 256 KiB
)

// buffer is pooled memory for a frame or a part of one.
type buffer struct {
	b     []byte // its length is the size of the class
	class int    // -1 for buffers above maxPooledBytes
}

// bufferPools has a pool for each class: the smallest, and four for each doubling from there up to maxPooledBytes.
var bufferPools [4*(maxPooledBits-minClassBits) + 1]sync.Pool

// freeLargeBuffers is the free list of the classes above maxPooledBytes.
var freeLargeBuffers largeBuffers

// sizeClass returns the smallest class that holds n bytes and its size.
func sizeClass(n int) (class, size int) {
	if n <= 1<<minClassBits {
		return 0, 1 << minClassBits
	}
	baseBits := bits.Len(uint(n-1)) - 1
	base := 1 << baseBits // base < n <= 2*base
	// Four classes divide that range into equal steps.
	stepBytes := base / 4
	steps := (n - base + stepBytes - 1) / stepBytes // from base to n, rounded up: 1 to 4
	return 4*(baseBits-minClassBits) + steps, base + steps*stepBytes
}

// getBuffer returns memory for at least n bytes, n > 0. The content is arbitrary.
func getBuffer(n int) *buffer {
	if n > maxPooledBytes {
		return freeLargeBuffers.get(n)
	}
	class, size := sizeClass(n)
	if v := bufferPools[class].Get(); v != nil {
		return v.(*buffer)
	}
	return &buffer{b: make([]byte, size), class: class}
}

// Release returns the buffer to its pool. b may be nil. Release implements Ref, so a buffer can back a Part of a response.
func (b *buffer) Release() {
	if b == nil {
		return
	}
	if b.class < 0 {
		freeLargeBuffers.put(b)
		return
	}
	bufferPools[b.class].Put(b)
}

// largeBuffers is the free list for buffers above maxPooledBytes. It holds at most MaxFreeBufferBytes.
type largeBuffers struct {
	mu    sync.Mutex
	free  []*buffer // oldest first
	bytes int       // the total size of free
}

// MaxFreeBufferBytes bounds the memory retained in free buffers for large requests. Set it before starting a server.
var MaxFreeBufferBytes = 32 << 20

// get returns a buffer of the smallest class that holds n bytes. It does not reuse a free buffer of a larger class, because
// the limits on request memory count only n bytes for the buffer.
func (l *largeBuffers) get(n int) *buffer {
	_, size := sizeClass(n)
	l.mu.Lock()
	for i, b := range slices.Backward(l.free) {
		if len(b.b) == size {
			l.remove(i)
			l.mu.Unlock()
			return b
		}
	}
	l.mu.Unlock()
	return &buffer{b: make([]byte, size), class: -1}
}

// put adds b to the free list, and evicts the oldest buffers if the list is over its limit.
func (l *largeBuffers) put(b *buffer) {
	if len(b.b) > MaxFreeBufferBytes {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free = append(l.free, b)
	l.bytes += len(b.b)
	for l.bytes > MaxFreeBufferBytes {
		l.remove(0)
	}
}

func (l *largeBuffers) remove(i int) {
	l.bytes -= len(l.free[i].b)
	l.free = slices.Delete(l.free, i, i+1)
}

// A frame's buffer grows in proportion to the bytes received, so a client cannot take much memory merely by claiming a large
// length. Each growth copies the bytes received so far, which is why growthFactor is large: after a first read of 64 KiB, the
// buffer already has room for a typical produce request with 1 MiB of records.
const (
	initialBufferBytes = 4 << 10 // the buffer size that a frame may have however little of it has arrived
	growthFactor       = 20      // the buffer size for each byte that has arrived
)

// frameCapacity returns the buffer size for a frame, given its length and the number of its bytes that have arrived.
func frameCapacity(frameBytes, receivedBytes int) int {
	return min(frameBytes, max(initialBufferBytes, growthFactor*receivedBytes))
}
