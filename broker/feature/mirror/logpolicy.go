package mirror

import (
	"millrace/broker/meta"
	"millrace/segment"
)

// LogPolicy is a replica.LogPolicy. A mirror follows the log start offset of its source, so it has no retention of its own.
func LogPolicy(t *meta.Topic, c *segment.LogConfig) {
	if t.Config.Mirror == "" {
		return
	}
	if !c.AwaitsLimit { // otherwise retention deletes only the local copies of remote records
		c.DeleteByRetention = false
	}
}
