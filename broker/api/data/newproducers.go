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

// producerAllowance lets users start new producers while the node's memory for producer state is used up.
//
// A log that is over its share of that memory refuses every new producer ID with segment.ErrTooManyProducers, because
// logs do not know users. One user who invents producer IDs could thus keep everybody else from starting a producer. The
// allowance gives each user a fair share of exceptions, for which the log evicts its least recently active producer. Any
// goroutine may use it.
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

// appendWithRules appends a batch. If the log has no room for the batch's producer and the user has allowance left, it
// appends again with BeyondBudget, which admits the producer. slot is the batch's index in op.results, under which the
// acknowledgement reaches op.
func (op *produceOp) appendWithRules(p *replication.Partition, b batch.Batch, rules segment.TxnRules, slot int) (segment.AppendInfo, error) {
	info, err := p.AppendAsLeader(b, rules, op.acks(), op, slot)
	if err == nil || !errors.Is(err, segment.ErrTooManyProducers) || !op.s.newProducers.take(op.r.Conn.User(), op.s.opts.Now()) {
		return info, err
	}
	rules.BeyondBudget = true
	return p.AppendAsLeader(b, rules, op.acks(), op, slot)
}
