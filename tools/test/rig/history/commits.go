package history

import "sync"

// Commits tracks the offset commits of one consumer group.
type Commits struct {
	mu    sync.Mutex
	parts map[int32]*committed
}

// committed is one partition's commits.
type committed struct {
	asked int64 // the highest offset of any commit sent
	acked int64 // the highest offset whose commit was confirmed
	seen  int64 // the highest offset the broker has returned
	lost  bool  // the member lost the partition and has received no records from it since
	from  int64 // acked when it was lost
}

// NewCommits returns an empty record of commits.
func NewCommits() *Commits { return &Commits{parts: map[int32]*committed{}} }

// of returns a partition's commits; mu is held.
func (c *Commits) of(partition int32) *committed {
	p := c.parts[partition]
	if p == nil {
		p = &committed{asked: -1, acked: -1, seen: -1}
		c.parts[partition] = p
	}
	return p
}

// Ask records a commit about to be sent.
func (c *Commits) Ask(partition int32, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.of(partition)
	p.asked = max(p.asked, offset)
}

// Acknowledge records that a commit was confirmed.
func (c *Commits) Acknowledge(partition int32, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.of(partition)
	p.acked = max(p.acked, offset)
}

// Acknowledged returns the highest confirmed offset of a partition, or -1 if there is none.
func (c *Commits) Acknowledged(partition int32) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.of(partition).acked
}

// Lose records that the member lost the partition and must fetch its committed offset again.
func (c *Commits) Lose(partition int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.of(partition)
	p.lost, p.from = true, p.acked
}

// Give checks that the first offset of a poll is not below the confirmed offset. After Lose it compares with the offset
// confirmed before the loss, because a commit may be confirmed while the member fetches its position.
func (c *Commits) Give(partition int32, offset int64) []Violation {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.of(partition)
	confirmed := p.acked
	if p.lost {
		p.lost, confirmed = false, p.from
	}
	f := findings{partition: partition}
	if offset < confirmed {
		f.add(WentBack, "the group received offset %d again after %d had been confirmed", offset, confirmed)
	}
	return f.list()
}

// Observe checks a committed offset returned by the broker (-1 for none). Commits may be in flight, so confirmed must
// be the result of Acknowledged from before the request was sent.
func (c *Commits) Observe(partition int32, confirmed, offset int64) []Violation {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.of(partition)
	f := findings{partition: partition}
	switch {
	case offset < confirmed:
		f.add(WentBack, "the broker returned %d, but has confirmed %d", offset, confirmed)
	case offset < p.seen:
		f.add(WentBack, "the broker returned %d, but has returned %d before", offset, p.seen)
	}
	if offset > p.asked {
		f.add(NeverAsked, "the broker returned %d, but no commit went beyond %d", offset, p.asked)
	}
	p.seen = max(p.seen, offset)
	return f.list()
}
