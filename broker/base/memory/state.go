package memory

import (
	"millrace/broker/base/config"
	"millrace/segment/producer"
)

// StateBudget is the memory, in bytes, for the state that clients can make a broker keep.
//
// A coordinator loads all that it takes over from other brokers, whatever its budget. The budgets of the coordinators
// are therefore small enough that a broker can hold three times as much.
type StateBudget struct {
	Groups        int64
	Transactions  int64 // for transactional IDs, and as much again for open transactions
	FetchSessions int64
	ShareSessions int64 // includes the share partitions
	ShareState    int64
	DeadLetters   int64 // for the batches that are being written
	Producers     *producer.Budget
	Segments      int64 // a number of segments; see segment.DirOptions.MaxSegments
}

// segmentBytes is the memory of a segment whose files are closed.
const segmentBytes = 1 << 10

// newStateBudget reduces the configured sizes to fit the memory limit. 0 means no limit.
func newStateBudget(c *config.Broker, limit int64) StateBudget {
	within := func(size, divisor int64) int64 {
		if limit == 0 {
			return size
		}
		return min(size, limit/divisor)
	}
	return StateBudget{
		Groups:        within(c.GroupCoordinator.MaxBytes, 16),
		Transactions:  within(c.Transactions.MaxIDBytes, 64),
		FetchSessions: within(128<<20, 32),
		ShareSessions: within(1<<30, 32),
		ShareState:    within(c.ShareState.MaxBytes, 32),
		DeadLetters:   within(64<<20, 64),
		Producers:     producer.NewBudget(limit / 16),
		Segments:      within(8<<30, 16) / segmentBytes,
	}
}
