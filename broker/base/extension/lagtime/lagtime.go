// Package lagtime has the query and the answer of the request that asks a coordinator how far its groups are behind in time.
// Package grouplag defines the figures. The request names no topic. The answer leaves out the groups and topics that the caller
// may not describe, and the views that the caller may not read.
//
// The package has no state, so any goroutine may call it.
package lagtime

import (
	"time"

	"millrace/broker/base/extension"
)

// StuckAfter is how long a group must be present without progress until a partition is stuck. It is twice the longest commit
// interval that common clients have by default.
const StuckAfter = 2 * time.Minute

// RecentCommit is how long after a commit a group without members counts as present.
const RecentCommit = time.Minute

// MaxPartitions is the largest number of partitions in an answer.
const MaxPartitions = 10_000

// Call goes to the coordinator of the groups.
var Call = extension.Call[Query, []Group]{Type: 108, Needs: extension.InHandler}

// Query is answered with a Group for each name that the broker has measured, in no order.
type Query struct {
	Groups     []string `json:"groups"` // as wire.Identifier gives them
	Partitions bool     `json:"partitions,omitzero"`
}

// Group is the timing of a group.
type Group struct {
	Name       string      `json:"name"`
	Timing     Timing      `json:"timing"`
	Partitions []Partition `json:"partitions,omitempty"`
}

// Partition is the timing of a group in one partition.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"` // when it was measured; -1 if there is none, and in a share group
	Timing    Timing `json:"timing"`
	Stuck     *Stuck `json:"stuck,omitempty"`
}

// Stuck describes a partition in which a group makes no progress.
type Stuck struct {
	Offset  int64 `json:"offset"`  // of the first record from the position on; a client may commit a record before it is finished
	Seconds int64 `json:"seconds"` // since the coordinator has last seen progress
	// OpenTransaction means that a read_committed consumer cannot get the record until a transaction ends.
	OpenTransaction bool `json:"open_transaction,omitzero"`
}

// Timing describes one partition, or the worst of several.
type Timing struct {
	// LagSeconds is how long the first unfinished record has waited.
	LagSeconds int64 `json:"lag_seconds"`
	// LagAtLeast means that the true value may be higher.
	LagAtLeast bool `json:"lag_at_least,omitzero"`
	// LastCommitSeconds is the age of the newest commit, or -1.
	LastCommitSeconds int64 `json:"last_commit_seconds"`
	// ReadRate is the sum of the records that were finished per second.
	ReadRate float64 `json:"read_per_second"`
	// CatchUpSeconds is when the lag will be 0 at its present trend. It is 0 without an estimate, or if NotCatchingUp is set.
	CatchUpSeconds  int64 `json:"catch_up_seconds,omitzero"`
	NotCatchingUp   bool  `json:"not_catching_up,omitzero"`
	StuckPartitions int   `json:"stuck_partitions"`
}

// Empty is the timing of no partitions.
var Empty = Timing{LastCommitSeconds: -1}

// Add adds the timing of other partitions.
func (t *Timing) Add(o Timing) {
	t.LagSeconds, t.LagAtLeast = max(t.LagSeconds, o.LagSeconds), t.LagAtLeast || o.LagAtLeast
	if t.LastCommitSeconds < 0 || o.LastCommitSeconds >= 0 && o.LastCommitSeconds < t.LastCommitSeconds {
		t.LastCommitSeconds = o.LastCommitSeconds
	}
	t.ReadRate += o.ReadRate
	t.StuckPartitions += o.StuckPartitions
	t.CatchUpSeconds, t.NotCatchingUp = max(t.CatchUpSeconds, o.CatchUpSeconds), t.NotCatchingUp || o.NotCatchingUp
	if t.NotCatchingUp {
		t.CatchUpSeconds = 0
	}
}
