package server

import (
	"math/bits"
	"slices"
	"sync"
)

// Frame buffers come in size classes, four per doubling (512, 640, 768, 896, 1024, 1280, ...), so a frame wastes at
// most a quarter of its size. Each class up to pooledMax has a pool.
//
// The larger classes share one short free list instead. Producers send every size up to their limit, so a pool per class
// would retain memory for all of those sizes. A short list is enough, because a frame is freed as soon as its batches are
// copied to the log, and so few large buffers are in use at once.
const (
	minClassBits  = 9 // the smallest class has 1<<minClassBits bytes
	pooledMaxBits = 18
	pooledMax     = 1 << pooledMaxBits // 256 KiB
)

// buffer is pooled memory for a frame or a part of one.
type buffer struct {
	b     []byte // its length is the size of the class
	class int    // -1 for buffers above pooledMax
}

// bufferPools has a pool for each class: the smallest, and four for each doubling from there up to pooledMax.
var bufferPools [4*(pooledMaxBits-minClassBits) + 1]sync.Pool

// freeLargeBuffers is the free list of the classes above pooledMax.
var freeLargeBuffers largeBuffers

// sizeClass returns the smallest class that holds n bytes and its size.
func sizeClass(n int) (class, size int) {
	if n <= 1<<minClassBits {
		return 0, 1 << minClassBits
	}
	top := bits.Len(uint(n-1)) - 1 // 1<<top < n <= 1<<(top+1)
	// Four classes divide that range into equal steps. q is the number of steps above 1<<top, rounded up.
	step := 1 << (top - 2)
	q := (n - 1<<top + step - 1) / step // 1 to 4
	return 4*(top-minClassBits) + q, 1<<top + q*step
}

// getBuffer returns memory for at least n bytes, n > 0. The content is arbitrary.
func getBuffer(n int) *buffer {
	if n > pooledMax {
		return freeLargeBuffers.get(n)
	}
	class, size := sizeClass(n)
	if v := bufferPools[class].Get(); v != nil {
		return v.(*buffer)
	}
	return &buffer{b: make([]byte, size), class: class}
}

// Release returns the buffer to its pool. b may be nil. With this method a buffer can be the Ref of a response's Part.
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

// largeBuffers is the free list for buffers above pooledMax. It holds at most MaxFreeBufferBytes.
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
	firstBytes   = 4 << 10 // the buffer size that a frame may have however little of it has arrived
	growthFactor = 20      // the buffer size for each byte that has arrived
)

// frameCapacity returns the buffer size for a frame of need bytes, of which have bytes have arrived.
func frameCapacity(need, have int) int { return min(need, max(firstBytes, growthFactor*have)) }
