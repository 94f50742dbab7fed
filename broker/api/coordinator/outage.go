package coordinator

import (
	"time"

	"millrace/broker/base/metrics/condition"
)

// creationFailure is a failed attempt to create the topic.
type creationFailure struct {
	err error
	at  time.Time
}

// creationFailurePeriod is how long a creationFailure counts. Clients that still need the topic cause another one by then.
const creationFailurePeriod = time.Minute

// CheckOutages adds a condition for each partition that this broker leads and does not serve, or for a topic that could not be
// created. clients names what the coordinator serves, in the plural. It takes the lock of each shard.
func (r *Runtime[M]) CheckOutages(l *condition.List, clients string) {
	topic, shards, failure := r.opts.Topic, r.shards.Load().shards, r.creationFailure.Load()
	_, exists := r.opts.Topics.TopicID(topic) // a broker that leads none of its partitions may have no shards yet
	if !exists && failure != nil && r.opts.Now().Sub(failure.at) < creationFailurePeriod {
		l.Add(condition.New(condition.Problem, condition.CoordinatorDown,
			"%s have no coordinator, because %s could not be created: %v", clients, topic, failure.err).About(topic))
		return
	}
	for _, sh := range shards {
		sh.Lock()
		switch {
		case sh.state == NotLeader || sh.state == Active:
		case sh.loadErr != nil:
			l.Add(condition.New(condition.Problem, condition.CoordinatorDown,
				"some %s have no coordinator, because %s-%d failed to load (%v); the broker keeps trying",
				clients, topic, sh.Index, sh.loadErr).AboutPartition(topic, sh.Index))
		default:
			l.Add(condition.New(condition.Problem, condition.CoordinatorDown,
				"some %s wait until %s-%d is loaded, which needs its replicas to be in sync",
				clients, topic, sh.Index).AboutPartition(topic, sh.Index).IfLasting())
		}
		sh.Unlock()
	}
}
