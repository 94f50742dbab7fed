package balance

import (
	"errors"
	"fmt"
)

// Wait says why a balance or a drain starts no further moves.
type Wait struct {
	Reason string
	Topic  string // the topic that Reason names, if any
}

// partitionError is a refusal whose text names a partition of a topic.
type partitionError struct {
	topic string
	error
}

func (e *partitionError) Unwrap() error { return e.error }

// explainWait ignores the moves that only wait for their turn.
func (e *Executor) explainWait(c *Cluster, g Goals, a *Actions, brokerMayReturn bool) Wait {
	refusal, refused := errors.AsType[*partitionError](e.obstacle)
	switch {
	case len(a.Start) > 0:
		return Wait{}
	case refused:
		return Wait{"the drain is waiting: " + refusal.Error(), refusal.topic}
	case brokerMayReturn && (g.Balance || len(e.queue) > 0):
		for _, b := range c.Brokers {
			if b.Status != Up && b.Mode == Serving && !e.planInputs.brokers[b.ID].lost {
				return Wait{Reason: fmt.Sprintf("moves wait up to %s for broker %d, which is down; start it", g.BrokerWait, b.ID)}
			}
		}
	}
	if len(e.queue) == 0 {
		return Wait{}
	}
	byID := c.partitionsByID()
	for _, m := range e.queue {
		p := byID[m.PartitionID]
		if p.Leader < 0 {
			return Wait{fmt.Sprintf("the move of %s waits, because the partition has no leader", m.PartitionID), m.Topic}
		}
		for _, to := range m.Copies() {
			d := c.disk(to)
			if d == nil || !d.hasRoom(p.Bytes) {
				return Wait{fmt.Sprintf("the move of %s waits, because log dir %s of broker %d is unavailable or too full", m.PartitionID, to.Dir, to.Broker), m.Topic}
			}
		}
	}
	return Wait{}
}
