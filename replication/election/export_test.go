package election

import "millrace/replication/isr"

// The tests are in another package, because they use replicationtest.Image, which imports this one.
const (
	RefusalsToFence   = refusalsToFence
	MaxPendingPerTick = maxPendingPerTick
)

var (
	MaxMetadataLag = Timeouts.maxMetadataLag
	SafeLeaders    = evidence.safeLeaders
	Without        = without[isr.BrokerID]
)
