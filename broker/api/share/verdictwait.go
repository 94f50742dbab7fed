package share

import (
	"context"
	"time"

	"millrace/broker/api/readfilter"
)

// maxVerdictWait is the time after which a record that waits for its verdict is read again anyway.
const maxVerdictWait = 5 * time.Second

// verdictWait says that the record at offset cannot be judged under plan until an awaited answer comes.
type verdictWait struct {
	offset int64
	plan   readPlan
}

// waitsForVerdict reports whether a read at offset would be useless. partition.mu must be held.
func (p *partition) waitsForVerdict(offset int64) bool {
	return p.verdictWait != nil && *p.verdictWait == verdictWait{offset, p.plan}
}

// awaitVerdict makes fetches wait as if there were no records while offset is the next one to read, until awaited has come.
// partition.mu must be held.
func (p *partition) awaitVerdict(offset int64, awaited readfilter.Awaited) {
	if p.waitsForVerdict(offset) {
		return
	}
	w := &verdictWait{offset, p.plan}
	p.verdictWait = w
	go func() {
		ctx, cancel := context.WithTimeout(p.life, maxVerdictWait)
		defer cancel()
		awaited.Await(ctx)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.verdictWait == w {
			p.verdictWait = nil
			p.wakeWaiter()
		}
	}()
}
