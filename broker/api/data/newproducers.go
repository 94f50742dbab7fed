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

// The size of a producerAllowance: all users together get allowedProducers exceptions in each allowancePeriod.
const (
	allowedProducers = 50_000
	allowancePeriod  = 5 * time.Minute
)

// producerAllowance lets users start new producers while the node's memory for producer state is used up.
//
// A log that is over its share of that memory refuses a new producer ID with segment.ErrTooManyProducers. It refuses all
// users alike, because a log does not know who sent a batch. One user who invents producer IDs could thus keep everybody
// else from starting a producer. The allowance therefore gives each user a fair share of exceptions. For each exception,
// the log admits the new producer and evicts its least recently active one.
//
// A producerAllowance is safe for concurrent use.
type producerAllowance struct {
	mu             sync.Mutex
	addedProducers fair.Limit // the producers added in the current period
	periodStart    time.Time  // when that period began
}

// take uses one of the user's exceptions. It reports false if the user has none left in the current period.
func (a *producerAllowance) take(u fair.User, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.periodStart) >= allowancePeriod {
		a.addedProducers = fair.Limit{}
		a.periodStart = now
	}
	return a.addedProducers.Take(u, 1, allowedProducers) == fair.Granted
}

// appendWithRules appends a batch. If the log has no room for the batch's producer and the user has allowance left, it
// appends again with BeyondBudget, which admits the producer. slot is the batch's index in op.results, under which the
// acknowledgement reaches op.
func (op *produceOp) appendWithRules(p *replication.Partition, b batch.Batch, rules segment.TxnRules, slot int) (segment.AppendInfo, error) {
	info, err := p.AppendAsLeader(b, rules, op.acks(), op, slot)
	if err == nil || !errors.Is(err, segment.ErrTooManyProducers) {
		return info, err
	}
	if granted := op.s.newProducers.take(op.r.Conn.User(), op.s.opts.Now()); !granted {
		return info, err
	}
	rules.BeyondBudget = true
	return p.AppendAsLeader(b, rules, op.acks(), op, slot)
}
