package cache

import "time"

const (
	// idleTime is how long an entry stays without a reader. Old records are rarely read twice, so a node returns the memory of a backfill.
	idleTime      = 5 * time.Minute
	sweepInterval = idleTime / 10
)

// scheduleSweep requires c.mu.
func (c *Cache) scheduleSweep() {
	if !c.sweeping {
		c.sweeping = true
		time.AfterFunc(sweepInterval, c.sweep)
	}
}

func (c *Cache) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sweeping = false
	chunksLeft, indexesLeft := c.dropIdle(&c.chunks, 0), c.dropIdle(&c.indexes, c.size/indexShare)
	if (chunksLeft || indexesLeft) && c.ctx.Err() == nil {
		c.scheduleSweep()
	}
}

// dropIdle removes idle entries until the pool has at most keep bytes. It reports whether a later call may remove more.
func (c *Cache) dropIdle(p *pool, keep int64) bool {
	for p.used > keep && p.evictable.Len() > 0 {
		oldest := p.evictable.Front().Value.(*entry)
		if time.Since(oldest.usedAt) < idleTime {
			return true
		}
		c.remove(oldest)
	}
	return false
}
