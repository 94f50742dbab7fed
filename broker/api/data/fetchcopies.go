package data

import (
	"sync"

	"millrace/net/server"
)

// connCopyBytes is the most that one connection may hold of the CopyBudget.
const connCopyBytes = 8 << 20

// CopyBudget bounds the memory of the batches that Fetch and ShareFetch have copied, until they have been sent. Most
// responses refer to the log's own memory or files and copy nothing. Copies are needed when a batch cannot be sent as it
// is stored, for example because some of its records are hidden.
//
// The server's budget for responses is not enough: it counts only finished responses, and one connection can have many
// fetches in progress.
type CopyBudget struct {
	limitBytes int // for all connections together

	mu         sync.Mutex
	heldBytes  int
	heldByConn map[*server.Conn]int
}

// Copies returns the budget for copied batches.
func (s *Service) Copies() *CopyBudget { return &s.copyBudget }

// Room returns how many more bytes may be copied for c, which can be negative. For a connection that holds no copies the
// result is at least 1, even if others have used up the budget. Any positive room admits one whole batch, so a client
// that has read all its responses always makes progress.
func (b *CopyBudget) Room(c *server.Conn) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	held := b.heldByConn[c]
	room := min(connCopyBytes-held, b.limitBytes-b.heldBytes)
	if held == 0 {
		return max(room, 1)
	}
	return room
}

// hold charges n bytes to c until the result is released.
func (b *CopyBudget) hold(c *server.Conn, n int) server.Ref {
	b.Add(c, n)
	return server.ReleaseFunc(func() { b.Add(c, -n) })
}

// Add charges n bytes to c, or releases them if n is negative.
func (b *CopyBudget) Add(c *server.Conn, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.heldBytes += n
	b.heldByConn[c] += n
	if b.heldByConn[c] == 0 {
		delete(b.heldByConn, c)
	}
}
