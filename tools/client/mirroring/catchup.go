package mirroring

import (
	"time"

	"millrace/broker/feature/mirror/mirrors"
)

// CatchUp decides from successive descriptions of one mirror whether it has caught up. Its zero value is ready for use.
type CatchUp struct {
	ends    map[partition]int64 // of the source, at sampled
	sampled time.Time
}

type partition struct {
	topic string
	index int32
}

// IsDone takes a description with all partitions. A partition has caught up if it lacks nothing. While its source grows that may
// never be seen, so it is then enough to have what the source had a moment ago.
func (c *CatchUp) IsDone(m mirrors.Mirror, now time.Time) bool {
	done, ends := true, map[partition]int64{}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			key := partition{t.Name, p.Index}
			before, known := c.ends[key]
			ends[key] = p.SourceEnd
			follows := known && before >= 0 && p.SourceEnd > before && p.Offset >= before
			current := p.SourceEnd >= 0 && p.Progress.LagMs < caughtUpMs && (p.Progress.LagRecords == 0 || follows)
			done = done && (p.State == mirrors.Promoted || p.State == mirrors.Copying && current)
		}
	}
	if now.Sub(c.sampled) >= caughtUpMs*time.Millisecond {
		c.ends, c.sampled = ends, now
	}
	return done
}
