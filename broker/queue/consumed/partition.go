package consumed

import (
	"maps"
	"math"
	"slices"

	"millrace/replication"
	"millrace/replication/election"
)

// partition is a partition with retention.consumed.groups, during one leader epoch of this broker.
type partition struct {
	*replication.Partition
	epoch    int32
	cursors  map[string]*cursor // by group
	deleting bool               // a deletion is in progress
	failing  bool               // the last deletion failed
}

func (p *partition) id() election.PartitionID {
	return election.PartitionID{Topic: p.TopicID, Index: p.Index}
}

// keepCursorsOf forgets other groups. If the topic names one of them again, its old position is out of date.
func (p *partition) keepCursorsOf(groups []string) {
	maps.DeleteFunc(p.cursors, func(group string, _ *cursor) bool { return !slices.Contains(groups, group) })
}

// observe passes a position to the group's cursor, and returns the cursor and whether its verdict has changed.
func (p *partition) observe(group string, at position) (c *cursor, changed bool) {
	if c = p.cursors[group]; c == nil {
		c = &cursor{}
		p.cursors[group] = c
	}
	log, before := logView{end: p.LogEndOffset()}, c.verdict
	_, log.epochStart = p.Log().EndOffsetForEpoch(p.epoch - 1)
	_, log.positionEpochEnd = p.Log().EndOffsetForEpoch(at.leaderEpoch)
	c.observe(at, log)
	return c, c.verdict != before
}

// acknowledged returns the offset below which all the groups have acknowledged every record. ok is false if one of them
// has no trusted position.
func (p *partition) acknowledged(groups []string) (offset int64, ok bool) {
	offset = math.MaxInt64
	for _, group := range groups {
		c := p.cursors[group]
		if c == nil || c.verdict != trusted {
			return -1, false
		}
		offset = min(offset, c.offset)
	}
	return min(offset, p.HighWatermark()), len(groups) > 0
}
