package source

import (
	"context"
	"math/bits"
	"sync"

	"millrace/net/fair"
)

// Memory bounds the responses of all sources on one node. One source may hold three quarters of it.
type Memory struct {
	bytes, maxBatchBytes int
	semaphore            *fair.Semaphore
	buffers              [bits.UintSize]sync.Pool // by the logarithm of their capacity
}

// NewMemory returns a Memory of the given size. A single batch of up to maxBatchBytes may exceed it.
func NewMemory(bytes, maxBatchBytes int64) *Memory {
	return &Memory{bytes: int(bytes), maxBatchBytes: int(maxBatchBytes), semaphore: fair.NewSemaphore(bytes, bytes/4*3)}
}

const (
	// smallResponseBytes is the size up to which a response does not wait for others, so that a first copy delays no other partition.
	smallResponseBytes = 64 << 10
	// bytesPerItem estimates the memory of a decoded element of an array.
	bytesPerItem = 64
)

// FetchBytes returns how many bytes of records one fetch should ask for. It leaves room for the other fields in a buffer whose
// size is a power of two.
func (m *Memory) FetchBytes() int {
	size := 1 << (bits.Len(uint(max(m.bytes/16, 1<<20))) - 1)
	return size - size/16
}

func (m *Memory) maxFetchResponseBytes() int { return m.maxBatchBytes + 2*m.FetchBytes() }
func (m *Memory) maxResponseBytes() int      { return max(m.bytes/8, 4<<20) }
func (m *Memory) maxItems() int              { return max(m.bytes/4, 8<<20) / bytesPerItem }

// take waits for a buffer of n bytes, which the caller must pass to give.
func (m *Memory) take(ctx context.Context, u fair.User, n int) (*[]byte, error) {
	class := bits.Len(uint(max(n, 4096) - 1))
	size := 1 << class
	if size > 2*m.FetchBytes() {
		size = n
	}
	if size > smallResponseBytes {
		if err := m.semaphore.Acquire(ctx, u, int64(size)); err != nil {
			return nil, err
		}
	}
	if b, _ := m.buffers[class].Get().(*[]byte); b != nil && cap(*b) == size {
		*b = (*b)[:n]
		return b, nil
	}
	return new(make([]byte, n, size)), nil
}

func (m *Memory) give(u fair.User, b *[]byte) {
	size := cap(*b)
	if size > smallResponseBytes {
		m.semaphore.Release(u, int64(size))
	}
	if size <= 2*m.FetchBytes() {
		m.buffers[bits.Len(uint(size-1))].Put(b)
	}
}
