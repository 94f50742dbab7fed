package mirror

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/wire"
	"millrace/segment"
)

// These tell a producer why a topic takes no records.
var (
	errMirrored = &wire.Error{
		Code:    kerr.PolicyViolation,
		Message: "the topic is a read-only copy that a mirror writes; produce to its source, or run `millrace mirror promote`",
	}
	errBeingPromoted = &wire.Error{Code: kerr.NotEnoughReplicas, Message: "the topic is being promoted, and will be writable shortly"}
)

// LogPolicy is a replica.LogPolicy. A mirror takes its records and its log start offset only from its source.
func LogPolicy(t *meta.Topic, c *segment.LogConfig) {
	if t.Config.CopiedBy == "" {
		return
	}
	c.Refusal = segment.Refusal{Err: errMirrored}
	if t.Config.CopyEnding {
		c.Refusal.Err = errBeingPromoted
	}
	if !c.AwaitsLimit { // otherwise retention deletes only the local copies of remote records
		c.DeleteByRetention = false
	}
}
