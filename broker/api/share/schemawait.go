package share

import (
	"time"

	"millrace/broker/feature/queue/visible"
)

// maxSchemaWait is the time after which a record that waits for its schema is read again anyway.
const maxSchemaWait = 5 * time.Second

// schemaWait says that the record at offset cannot be judged under plan until the registry answers.
type schemaWait struct {
	offset int64
	plan   readPlan
}

// waitsForSchema reports whether a read at offset would be useless. partition.mu must be held.
func (p *partition) waitsForSchema(offset int64) bool {
	return p.schemaWait != nil && *p.schemaWait == schemaWait{offset, p.plan}
}

// awaitSchema makes fetches wait as if there were no records while offset is the next one to read, until the lookup has its answer.
// partition.mu must be held.
func (p *partition) awaitSchema(offset int64, lookup *visible.Lookup) {
	if p.waitsForSchema(offset) {
		return
	}
	w := &schemaWait{offset, p.plan}
	p.schemaWait = w
	go func() {
		lookup.AwaitFor(p.life, maxSchemaWait)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.schemaWait == w {
			p.schemaWait = nil
			p.wakeWaiter()
		}
	}()
}
