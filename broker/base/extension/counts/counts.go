package counts

import (
	"cmp"

	"millrace/broker/base/extension"
)

// MaxQuestions is the largest number of questions in a Query.
const MaxQuestions = 1000

// Call goes to the leader of the partitions. The core only sends it; a feature answers it.
var Call = extension.Call[Query, []Count]{Type: 107, Needs: extension.InHandler}

// Query is answered with a Count for each question, in the same order.
type Query struct {
	Questions []Question `json:"questions"`
	// LagOnly leaves out Count.Delayed, for which the leader may have to wait.
	LagOnly bool `json:"lag_only,omitzero"`
}

// Question asks about one partition. It needs Describe on the topic, and on the share group if it names one.
type Question struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition,omitzero"`
	// ShareGroup is empty for another type of group, which reads next at Offset. All its records are Ready.
	ShareGroup string `json:"share_group,omitzero"`
	Offset     int64  `json:"offset,omitzero"`
}

// Count is the answer to a Question. Hidden records do not count, nor do expired ones that get no dead letter.
type Count struct {
	ErrorCode int16 `json:"error_code,omitzero"`

	Ready         int64 `json:"ready,omitzero"`          // can be delivered now, or as soon as their key is free
	Blocked       int64 `json:"blocked,omitzero"`        // those of Ready that are known to wait for their key
	Locked        int64 `json:"locked,omitzero"`         // a member has them
	Retrying      int64 `json:"retrying,omitzero"`       // wait for the end of a back-off
	DeadLettering int64 `json:"dead_lettering,omitzero"` // given up or expired, and without a dead letter so far
	Delayed       int64 `json:"delayed,omitzero"`        // the partition's messages that are not due yet; 0 for a view
	// DeadLetterObstacle says why the dead letters of DeadLettering cannot be written at present. It names no topic.
	DeadLetterObstacle string `json:"dead_letter_obstacle,omitzero"`
	// DelayedLackSpace means that the leader's disk has no room to release delayed messages, or to copy them forward.
	DelayedLackSpace bool `json:"delayed_lack_space,omitzero"`
	// Stalled means that so many records wait for their keys that those with other keys wait too.
	Stalled bool `json:"stalled,omitzero"`
	// Full means that the partition refuses records, because it has reached queue.max.bytes.
	Full bool `json:"full,omitzero"`
	// OldestAgeMs is the age of the first record that is ready, locked or retrying, by its timestamp.
	OldestAgeMs int64 `json:"oldest_age_ms,omitzero"`
	// OldestOffset is the offset of that record. AgeAtLeast means that the age is a lower bound, as for a record in the remote store.
	// InTransaction means that the record is not below the last stable offset. Add leaves OldestOffset and InTransaction alone.
	OldestOffset  int64 `json:"oldest_offset,omitzero"`
	AgeAtLeast    bool  `json:"age_at_least,omitzero"`
	InTransaction bool  `json:"in_transaction,omitzero"`
	// Estimated means that the numbers may include offsets that hold nothing to deliver.
	Estimated bool `json:"estimated,omitzero"`

	// These are a share group's records per second over the last half minute. A delivery fails if the record is released or
	// rejected, or its lock expires.
	DeliveryRate float64 `json:"delivery_rate,omitzero"`
	AcceptRate   float64 `json:"accept_rate,omitzero"`
	FailureRate  float64 `json:"failure_rate,omitzero"`
	// LockExpiryRate is the part of FailureRate that is due to expired locks.
	LockExpiryRate float64 `json:"lock_expiry_rate,omitzero"`
}

// Lag returns the number of records that the group has yet to finish. Delayed messages are not among them.
func (c Count) Lag() int64 { return c.Ready + c.Locked + c.Retrying + c.DeadLettering }

// AgeUnknown reports whether OldestAgeMs is a lower bound of 0, which says nothing.
func (c Count) AgeUnknown() bool { return c.AgeAtLeast && c.OldestAgeMs == 0 }

// Add adds the Count of another partition.
func (c *Count) Add(o Count) {
	c.Ready += o.Ready
	c.Blocked += o.Blocked
	c.Locked += o.Locked
	c.Retrying += o.Retrying
	c.DeadLettering += o.DeadLettering
	c.DeadLetterObstacle = cmp.Or(c.DeadLetterObstacle, o.DeadLetterObstacle)
	c.Stalled, c.Full = c.Stalled || o.Stalled, c.Full || o.Full
	c.Delayed += o.Delayed
	c.DelayedLackSpace = c.DelayedLackSpace || o.DelayedLackSpace
	c.OldestAgeMs, c.AgeAtLeast = max(c.OldestAgeMs, o.OldestAgeMs), c.AgeAtLeast || o.AgeAtLeast
	c.Estimated = c.Estimated || o.Estimated
	c.DeliveryRate += o.DeliveryRate
	c.AcceptRate += o.AcceptRate
	c.FailureRate += o.FailureRate
	c.LockExpiryRate += o.LockExpiryRate
}
