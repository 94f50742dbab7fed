package lookup

import (
	"cmp"

	"millrace/broker/api/readfilter"
	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/feature/queue/visible"
	"millrace/broker/meta"
	"millrace/segment/batch"
)

// sharing is what share groups need to know of a record. It is kept instead of the key and headers, which can be very large.
type sharing struct {
	Priority int8
	Filtered map[string]bool // by group: its filter does not match
	Awaited  *visible.Lookup // not nil if Filtered lacks groups because of a schema
}

// sharingOf evaluates the filters of share groups for a record.
func (s *source) sharingOf(im *meta.Image, b batch.Batch, r *batch.Record, groups []string) sharing {
	out := sharing{Priority: header.Read(r).Priority, Filtered: map[string]bool{}}
	for _, group := range groups {
		text := im.GroupConfig(group).Share.Filter
		if _, done := out.Filtered[group]; done || text == "" {
			continue
		}
		filter, _ := selector.Parse(text) // nil after an error
		verdict, _ := s.decoder.Filter(filter, b, r)
		if verdict == readfilter.Postponed && s.decoder.Awaited() == nil { // the record has taken too much work
			break
		}
		out.Filtered[group], out.Awaited = verdict == readfilter.Filtered, cmp.Or(out.Awaited, s.decoder.Awaited())
	}
	return out
}
