package broker

import (
	"slices"
	"time"

	"millrace/broker/api/share"
	"millrace/broker/base/extension/workers"
	"millrace/broker/base/metrics"
	"millrace/broker/node/replica"
	"millrace/net/server"
)

// Replicas lets tests bring a partition into a state that no client can ask for.
func (b *Broker) Replicas() *replica.Manager { return b.replicas }

// DataMetric returns the sum over the series of a metric of Produce or Fetch.
func (b *Broker) DataMetric(name string) (sum int64) {
	all := b.data.Metrics()
	all[slices.IndexFunc(all, func(m metrics.Metric) bool { return m.Name == name })].Read(func(v float64, _ ...string) { sum += int64(v) })
	return sum
}

// Network counts what the connections did and hold.
func (b *Broker) Network() server.Stats { return b.server.Stats() }

// NewRequest lets a test replace the decoder of an API before it starts a broker.
var NewRequest = &newRequest

// LogClock lets a test replace the clock of the log dirs before it starts a broker.
var LogClock = &logClock

// ShareStats returns the counts of share sessions, share partitions and their records.
func (b *Broker) ShareStats() share.Stats { return b.shares.Stats() }

// ParkedFetches returns the number of fetches that are waiting for data.
func (b *Broker) ParkedFetches() int64 { return b.DataMetric("parked_fetches") }

// QueueWorkers returns the workers of a queue that the broker would list at the given time.
func (b *Broker) QueueWorkers(queue string, at time.Time) workers.List {
	return b.shares.Workers(queue, at)
}
