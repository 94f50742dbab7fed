package data

import (
	"errors"
	"sync"
	"time"

	"millrace/net/fair"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// In each allowancePeriod, all users together may add allowedProducers to logs that are over their share of producers.
const (
	allowedProducers = 50_000
	allowancePeriod  = 5 * time.Minute
)

// producerAllowance admits the new producers of ordinary users while the node's memory for producers is used up. Logs do
// not know users, so without it a user who invents producer IDs would keep everybody else from starting a producer. A
// log makes room by evicting its least recently active producer. Any goroutine may call it.
type producerAllowance struct {
	mu    sync.Mutex
	added fair.Limit // the producers added in the current period
	start time.Time  // when that period began
}

// take reports whether u may add one more producer.
func (a *producerAllowance) take(u fair.User, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.start) >= allowancePeriod {
		a.added, a.start = fair.Limit{}, now
	}
	return a.added.Take(u, 1, allowedProducers) == fair.Granted
}

// appendWithRules appends a batch, and uses the client's allowance if the log has no room for its producer.
func (op *produceOp) appendWithRules(p *replication.Partition, b batch.Batch, rules segment.TxnRules, slot int) (segment.AppendInfo, error) {
	info, err := p.AppendAsLeader(b, rules, op.acks(), op, slot)
	if err == nil || !errors.Is(err, segment.ErrTooManyProducers) || !op.s.newProducers.take(op.r.Conn.User(), op.s.opts.Now()) {
		return info, err
	}
	rules.BeyondBudget = true
	return p.AppendAsLeader(b, rules, op.acks(), op, slot)
}
