package memory

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"millrace/broker/base/config"
	"millrace/net/server"
	"millrace/net/wire"
)

// maxBatchBytes is below the most that one write of a log can hold.
const maxBatchBytes = 500 << 20

// Ceilings returns the argument of c.WithCeilings. connections is the number that the limit on open files allows, or 0.
func (m *Budget) Ceilings(c *config.Broker, connections int) map[string]int64 {
	ceilings := map[string]int64{
		"log.slab.bytes":                    m.Slabs,
		"log.cache.bytes":                   m.Cache,
		"log.cleaner.dedupe.buffer.size":    m.Dedupe,
		"group.coordinator.max.bytes":       m.State.Groups,
		"share.coordinator.state.max.bytes": m.State.ShareState,
		config.TransactionalIDsMaxBytes:     m.State.Transactions,
		config.RequestMaxBytes:              m.Frame,
	}
	if m.Connections > 0 { // there is a memory limit
		ceilings[config.MaxDecompressedBytes] = int64(m.Decompressed)
		ceilings["max.connections"] = min(m.Connections/server.PlainConnBytes, int64(cmp.Or(connections, math.MaxInt32)))
	}
	// As in Kafka, message.max.bytes may exceed the operator's own limit on requests.
	batch, request := min(m.Slabs, maxBatchBytes), c.Configured(config.RequestMaxBytes)
	if m.Frame < request {
		batch = min(batch, m.Frame-wire.ProduceOverheadBytes)
	}
	if batch < request && c.Cluster.IsBroker {
		ceilings[config.MessageMaxBytes] = batch
	}
	return ceilings
}

// Warnings describes the settings that the ceilings of c have reduced, apart from the size of a batch. It names a default only
// if producers can notice the difference.
func (m *Budget) Warnings(c *config.Broker) []string {
	var reduced []string
	for _, name := range slices.Sorted(maps.Keys(m.Ceilings(c, 0))) {
		most, _ := c.Ceiling(name)
		noticed := c.IsSet(name) || name == "log.slab.bytes" || name == config.RequestMaxBytes
		if noticed && most < c.Configured(name) && name != config.MessageMaxBytes {
			to := fmt.Sprintf("%d MiB", most>>20)
			if name == "max.connections" {
				to = fmt.Sprintf("%d (as may the limit on open files)", most)
			}
			reduced = append(reduced, name+" to "+to)
		}
	}
	if len(reduced) == 0 {
		return nil
	}
	return []string{"memory: the limit reduces " + strings.Join(reduced, ", ") +
		"; it is set by MemoryMax in the systemd unit, the container or GOMEMLIMIT"}
}
