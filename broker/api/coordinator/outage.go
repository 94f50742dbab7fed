package coordinator

import (
	"time"

	"millrace/broker/base/metrics/condition"
)

// Outage is a partition that this broker leads and whose shard serves no requests, or a topic that could not be created.
type Outage struct {
	Topic     string
	Partition int32 // -1 for the topic
	Err       error // why the last attempt has failed; nil if the first one is in progress
}

// creationFailure is a failed attempt to create the topic.
type creationFailure struct {
	err error
	at  time.Time
}

// creationFailurePeriod is how long a creationFailure counts. Clients that still need the topic cause another one by then.
const creationFailurePeriod = time.Minute

// Outages returns the partitions that this broker leads and does not serve. It takes the lock of each shard.
func (r *Runtime[M]) Outages() (outages []Outage) {
	shards, failure := r.shards.Load().shards, r.creationFailure.Load()
	_, exists := r.opts.Topics.TopicID(r.opts.Topic) // a broker that leads none of its partitions may have no shards yet
	if !exists && failure != nil && r.opts.Now().Sub(failure.at) < creationFailurePeriod {
		return []Outage{{r.opts.Topic, -1, failure.err}}
	}
	for _, sh := range shards {
		sh.Lock()
		if sh.state != NotLeader && sh.state != Active {
			outages = append(outages, Outage{r.opts.Topic, sh.Index, sh.loadErr})
		}
		sh.Unlock()
	}
	return outages
}

// CheckOutages adds a condition for each outage. clients names what the coordinator serves, in the plural.
func CheckOutages(l *condition.List, clients string, outages []Outage) {
	for _, o := range outages {
		switch {
		case o.Partition < 0:
			l.Add(condition.New(condition.Problem, condition.CoordinatorDown, "%s have no coordinator, because %s could not be created: %v", clients, o.Topic, o.Err).About(o.Topic))
		case o.Err != nil:
			l.Add(condition.New(condition.Problem, condition.CoordinatorDown,
				"some %s have no coordinator, because %s-%d failed to load (%v); the broker keeps trying", clients, o.Topic, o.Partition, o.Err).AboutPartition(o.Topic, o.Partition))
		default:
			l.Add(condition.New(condition.Problem, condition.CoordinatorDown,
				"some %s wait until %s-%d is loaded, which needs its replicas to be in sync", clients, o.Topic, o.Partition).AboutPartition(o.Topic, o.Partition).IfLasting())
		}
	}
}
