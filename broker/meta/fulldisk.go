package meta

import (
	"fmt"
	"time"

	"millrace/segment"
)

// A standalone node whose disk has no free block applies some changes before they are durable (see quorum.Options.OnHeld),
// so that it can start and free space. A crash undoes those changes.

// durability says when a change must be durable. A higher value is stricter.
type durability uint8

const (
	// beforeRecords is for the changes that every start makes again. Options.OnHeld keeps records from relying on them.
	beforeRecords durability = iota
	// beforeAnswer is for the changes that free space. If one is undone, the records that it has deleted stay deleted.
	beforeAnswer
	beforeApplying
)

var errFullDisk = fmt.Errorf("%w: %w: the metadata log cannot be written", ErrUncertain, segment.ErrNoSpace)

// durabilityOf returns the strictest durability among changes.
func durabilityOf(changes []Change) (d durability) {
	for _, c := range changes {
		d = max(d, durabilityOfChange(c))
	}
	return d
}

func durabilityOfChange(c Change) durability {
	switch c := c.(type) {
	case *RegisterBrokerRecord, *BrokerRegistrationChangeRecord, *NoOpRecord, *abortTransactionRecord:
		return beforeRecords
	case *PartitionChangeRecord:
		if c.Replicas == nil && c.Directories == nil {
			return beforeRecords
		}
	case *RemoveTopicRecord:
		return beforeAnswer
	case *ConfigRecord:
		if c.Type == TopicResource && (c.Key == "retention.ms" || c.Key == "retention.bytes") {
			return beforeAnswer
		}
	}
	return beforeApplying
}

// awaitDurable waits until the commits so far are durable.
func (c *committer) awaitDurable() error {
	stored := c.quorum.Held()
	if stored == nil {
		return nil
	}
	select {
	case <-stored:
		return nil
	case <-c.quorum.Done():
	case <-time.After(c.options.CommitTimeout):
	}
	return errFullDisk
}
