package mirror

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/segment"
)

// writeError tells a producer why a topic takes no records.
type writeError struct {
	code    *kerr.Error
	message string
}

func (e *writeError) Error() string { return e.message }
func (e *writeError) Unwrap() error { return e.code }

var (
	errMirrored = &writeError{
		kerr.PolicyViolation, "the topic is a read-only copy that a mirror writes; produce to its source, or run `millrace mirror promote`",
	}
	errBeingPromoted = &writeError{kerr.NotEnoughReplicas, "the topic is being promoted, and will be writable shortly"}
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
