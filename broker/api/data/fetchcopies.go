package data

import (
	"sync"

	"millrace/net/server"
)

// connCopyBytes is the share of one connection in the CopyBudget.
const connCopyBytes = 8 << 20

// CopyBudget bounds the memory of the batches that Fetch and ShareFetch have copied, until they have been sent. Most
// responses refer to the log's own memory or files and copy nothing. Copies are needed when a batch cannot be sent as it
// is stored, for example because some of its records are hidden.
//
// The server's budget for responses is not enough: it counts only finished responses, and one connection can have many
// fetches in progress.
type CopyBudget struct {
	limit int

	mu     sync.Mutex
	total  int
	byConn map[*server.Conn]int
}

// Copies returns the budget for copied batches.
func (s *Service) Copies() *CopyBudget { return &s.copies }

// Room returns how many more bytes may be copied for c, which can be negative. For a connection that holds no copies the
// result is at least 1, even if others have used up the budget. Any positive room admits one whole batch, so a client
// that has read all its responses always makes progress.
func (b *CopyBudget) Room(c *server.Conn) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	held := b.byConn[c]
	room := min(connCopyBytes-held, b.limit-b.total)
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
	b.total += n
	if b.byConn[c] += n; b.byConn[c] == 0 {
		delete(b.byConn, c)
	}
}
