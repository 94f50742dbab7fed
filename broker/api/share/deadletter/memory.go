package deadletter

import (
	"context"
	"math"

	"millrace/net/fair"
)

const (
	// groupsPerNode and groupsPerUser divide Options.MaxBytes, in units of what one group may hold.
	groupsPerNode, groupsPerUser = 8, 3
	// minReservedBytes is what a small batch counts as, because of its request and its goroutines.
	minReservedBytes = 16 << 10
)

// memory bounds the batches that are being built or produced. A batch may wait for an unavailable partition, so neither
// a group nor a user can hold all of it.
type memory struct {
	groupBytes int64
	groups     *fair.Semaphore // limits each group, and not their total
	users      *fair.Semaphore
}

func newMemory(size int64) *memory {
	n := max(size/groupsPerNode, targetBatchBytes)
	return &memory{groupBytes: n, groups: fair.NewSemaphore(math.MaxInt64, n), users: fair.NewSemaphore(groupsPerNode*n, groupsPerUser*n)}
}

// reservation is the memory of one batch.
type reservation struct {
	memory      *memory
	group, user fair.User
	bytes       int64
}

// reserve waits until there is room for n bytes. A batch that exceeds a group's part takes all of that part.
func (m *memory) reserve(ctx context.Context, user fair.User, group string, n int) (reservation, error) {
	r := reservation{m, fair.User{Name: group}, user, min(int64(n), m.groupBytes)}
	err := m.groups.Acquire(ctx, r.group, r.bytes)
	if err != nil {
		return reservation{}, err
	}
	err = m.users.Acquire(ctx, r.user, r.bytes)
	if err != nil {
		m.groups.Release(r.group, r.bytes)
		return reservation{}, err
	}
	return r, nil
}

// shrink gives back what exceeds n bytes.
func (r *reservation) shrink(n int) {
	excess := max(r.bytes-int64(n), 0)
	r.bytes -= excess
	r.memory.users.Release(r.user, excess)
	r.memory.groups.Release(r.group, excess)
}
