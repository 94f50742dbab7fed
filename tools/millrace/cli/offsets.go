package cli

import (
	"context"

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

// logRangeOf looks up a topic and returns the range of the wanted partitions, or of all if none is wanted.
func (s *session) logRangeOf(topic string, wanted []int32) (records.Range, error) {
	t, err := s.topic(topic)
	if err != nil {
		return records.Range{}, err
	}
	partitions, err := selectPartitions(t, wanted)
	if err != nil {
		return records.Range{}, err
	}
	return s.logRange(records.OffsetQuery{Topic: topic, Partitions: partitions})
}
