package describe

import (
	"millrace/broker/meta"
	"millrace/broker/queue/header"
	"millrace/broker/queue/visible"
	"millrace/broker/selector"
	"millrace/segment/batch"
)

// Sharing is what share groups need to know of a record. It is kept instead of the key and headers, which can be very large.
type Sharing struct {
	Priority int8
	Filtered map[string]bool // by group: its filter does not match
}

// SharingOf evaluates the filters of share groups for a record.
func SharingOf(im *meta.Image, b batch.Batch, r *batch.Record, groups []string) Sharing {
	out := Sharing{Priority: header.Read(r).Priority, Filtered: map[string]bool{}}
	for _, group := range groups {
		text := im.GroupConfig(group).Share.Filter
		if _, done := out.Filtered[group]; done || text == "" {
			continue
		}
		filter, _ := selector.Parse(text) // nil after an error
		outcome, _ := filter.Evaluate(r, visible.TimestampOf(b, r), 1)
		out.Filtered[group] = outcome == selector.NoMatch
	}
	return out
}
