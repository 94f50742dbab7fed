package cache

import (
	"time"

	"millrace/net/wait"
)

const (
	// idleTime is how long an entry stays without a reader. Old records are rarely read twice, so a node returns the memory of a backfill.
	idleTime      = 5 * time.Minute
	sweepInterval = idleTime / 10
)

// Sweep keeps removing idle entries, and returns after Close.
func (c *Cache) Sweep() {
	for range wait.Ticks(c.ctx.Done(), sweepInterval) {
		c.mu.Lock()
		c.dropIdle(&c.chunks, 0)
		c.dropIdle(&c.indexes, c.size/indexShare)
		c.mu.Unlock()
	}
}

// dropIdle removes idle entries until the pool has at most keep bytes. It requires c.mu.
func (c *Cache) dropIdle(p *pool, keep int64) {
	for p.used > keep && p.evictable.Len() > 0 {
		oldest := p.evictable.Front().Value.(*entry)
		if time.Since(oldest.usedAt) < idleTime {
			return
		}
		c.remove(oldest)
	}
}
