package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
)

// partitionLimit is a limit on the total number of partitions.
type partitionLimit struct {
	partitions int
	reason     string // appended to the error message; "" for Options.MaxPartitions
}

// effectiveLimit returns the lower of the cluster's limit and the machine's capacity.
func (c *Controller) effectiveLimit(im *meta.Image) partitionLimit {
	limit := partitionLimit{partitions: c.maxPartitions}
	if c.capacity != nil {
		if n, why := c.capacity(im); n < limit.partitions {
			limit = partitionLimit{n, ": " + why}
		}
	}
	return limit
}

// check returns an error if total exceeds the limit.
func (l partitionLimit) check(total int) *apiError {
	if total <= l.partitions {
		return nil
	}
	return errorf(kerr.PolicyViolation, "The cluster would have %d partitions, which is more than its limit of %d%s.", total, l.partitions, l.reason)
}
