package registry

import (
	"slices"
	"sync"

	"millrace/broker/feature/schema/schemas"
	"millrace/net/fair"
)

const maxTransferBytes = 8 * schemas.MaxResponseBytes

// transfers bounds the memory of the bodies that HTTP clients are sending or reading. Clients decide how long that takes, so nobody waits
// for this memory. When it is used up, the user who has the most loses the oldest transfer.
type transfers struct {
	mu     sync.Mutex
	bytes  fair.Limit
	active []*transfer // oldest first
}

type transfer struct {
	user  fair.User
	bytes int64
	abort func()
}

// begin counts a body until end is called. abort must not block, and is not called after that.
func (t *transfers) begin(u fair.User, bytes int64, abort func()) (end func()) {
	if bytes <= smallBodyBytes {
		return func() {}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.bytes.Total()+bytes > maxTransferBytes && len(t.active) > 0 {
		largest := t.bytes.Largest()
		oldest := t.active[slices.IndexFunc(t.active, func(x *transfer) bool { return x.user == largest })]
		oldest.abort()
		t.remove(oldest)
	}
	x := &transfer{u, bytes, abort}
	t.active = append(t.active, x)
	t.bytes.Add(u, bytes, maxTransferBytes)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.remove(x)
	}
}

func (t *transfers) remove(x *transfer) {
	if i := slices.Index(t.active, x); i >= 0 {
		t.active = slices.Delete(t.active, i, i+1)
		t.bytes.Release(x.user, x.bytes)
	}
}
