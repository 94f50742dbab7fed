package segment

import (
	"millrace/segment/batch"
	"millrace/segment/producer"
)

// checkProducer checks the epoch and sequence of a batch. dup is not nil if b is a retry. The caller holds l.mu.
func (l *Log) checkProducer(b batch.Batch, rules TxnRules) (dup *producer.Entry, err error) {
	if rules.FromCoordinator {
		return nil, l.producers.CheckEpoch(b)
	}
	if l.end.Load() == 0 && !l.cfg.Recreated {
		if err := producer.CheckFirst(b); err != nil {
			return nil, err
		}
	}
	dup, err = l.producers.Check(b)
	if err == nil && !rules.BeyondBudget {
		err = l.producers.CheckBudget(b, l.dir.nowMs)
	}
	return dup, err
}

// ExpectRetry records that the caller has refused b for a transient reason, such as ErrWouldBlock. If the log does not
// know the producer, it then refuses the producer's later batches until b has been retried. Only b's header is read.
func (l *Log) ExpectRetry(b batch.Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.lifecycle.closed():
	case l.cfg.Refusal.RefusesAll():
		l.producers.ExpectAfterReset(b, l.dir.nowMs())
	default:
		if _, err := l.checkProducer(b, TxnRules{BeyondBudget: true}); err == nil {
			l.producers.Expect(b, l.dir.nowMs())
		}
	}
}
