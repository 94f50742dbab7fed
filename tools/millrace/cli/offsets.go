package cli

import (
	"context"
	"fmt"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

type offsets = records.Offsets

// listOffsets is records.ListOffsets within the session's timeout.
func (s *session) listOffsets(q records.OffsetQuery, timestamp int64) (offsets, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	return records.ListOffsets(ctx, s.client, q, timestamp)
}

func (s *session) logRange(q records.OffsetQuery) (records.Range, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	return records.ListRange(ctx, s.client, q)
}

// logRangeOf looks up a topic and returns the range of the wanted partitions, or of all if none is wanted. It fails at once
// if one of them is offline.
func (s *session) logRangeOf(topic string, wanted []int32) (records.Range, error) {
	t, partitions, err := s.partitionsOf(topic, wanted)
	if err != nil {
		return records.Range{}, err
	}
	online, offline := splitByLeader(t, partitions)
	if len(offline) > 0 {
		return records.Range{}, fmt.Errorf("the offsets of %s-%d are unknown while it is offline; try again later, or choose other partitions", topic, offline[0])
	}
	return s.logRange(records.OffsetQuery{Topic: topic, Partitions: online})
}

// splitByLeader divides partitions of t into those with and those without a leader.
func splitByLeader(t admin.Topic, partitions []int32) (online, offline []int32) {
	for _, p := range partitions {
		if t.Partitions[p].Leader < 0 {
			offline = append(offline, p)
		} else {
			online = append(online, p)
		}
	}
	return online, offline
}
