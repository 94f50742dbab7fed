package fair

import (
	"context"
	"errors"
	"sync"
	"time"
)

// holdTimeout is how long Hold.Set waits.
const holdTimeout = 2 * time.Second

// ErrNoMemory means that the memory of a Hold has not become free in time.
var ErrNoMemory = errors.New("the node has no memory for more records now; try again later")

// Hold is a changing number of bytes of a Semaphore, for a holder that may wait for a client. Its waits therefore have a
// time limit. Any goroutine may call it. A nil Hold allows everything.
type Hold struct {
	s *Semaphore
	u User

	mu sync.Mutex
	n  int64
}

// NewHold returns an empty Hold of u.
func (s *Semaphore) NewHold(u User) *Hold { return &Hold{s: s, u: u} }

// Set gives back what h holds, and waits for n units. It returns ErrNoMemory or the error of ctx, and then holds nothing.
func (h *Hold) Set(ctx context.Context, n int64) error {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.release()
	if n == 0 {
		return nil
	}
	wait, cancel := context.WithTimeoutCause(ctx, holdTimeout, ErrNoMemory)
	defer cancel()
	if h.s.Acquire(wait, h.u, n) != nil {
		return context.Cause(wait)
	}
	h.n = min(n, h.s.perUser)
	return nil
}

// TryGrow makes h hold at least n units if that needs no wait.
func (h *Hold) TryGrow(n int64) bool {
	if h == nil {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if n > h.s.perUser || n > h.n && !h.s.TryAcquire(h.u, n-h.n) {
		return false
	}
	h.n = max(h.n, n)
	return true
}

// Release gives back what h holds.
func (h *Hold) Release() {
	if h != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.release()
	}
}

func (h *Hold) release() {
	if h.n > 0 {
		h.s.Release(h.u, h.n)
		h.n = 0
	}
}

type holderKey struct{}

// WithMemory returns a context for work that takes its memory from s, as u.
func WithMemory(ctx context.Context, s *Semaphore, u User) context.Context {
	return context.WithValue(ctx, holderKey{}, s.NewHold(u))
}

// NewHold returns an empty Hold of the memory of ctx, or nil if ctx is not from WithMemory.
func NewHold(ctx context.Context) *Hold {
	h, ok := ctx.Value(holderKey{}).(*Hold)
	if !ok {
		return nil
	}
	return h.s.NewHold(h.u)
}

// UserOf returns the user that WithMemory has given to ctx, or else Node.
func UserOf(ctx context.Context) User {
	if h, ok := ctx.Value(holderKey{}).(*Hold); ok {
		return h.u
	}
	return Node
}
