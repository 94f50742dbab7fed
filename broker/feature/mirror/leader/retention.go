package leader

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/source"
)

// errRetentionUnread means that a response has a gap, and that the source's delete.retention.ms has not been read since it arrived.
// The copy's config may be seconds old, in which the source can have lowered it and removed a tombstone.
var errRetentionUnread = errors.New("the source has not told delete.retention.ms")

// The lane holds its fetch buffer from the memory budget while it asks, so a response that waits for that budget could deadlock.
const (
	// retentionsPerRequest keeps a response below the size at which it waits.
	retentionsPerRequest = 100
	// retentionTimeout ends the wait for a source that answers with more than it was asked for.
	retentionTimeout = 30 * time.Second
)

// readDeleteRetention sets deleteRetentionMs of the entries and returns them, except those that have failed. An error concerns the
// connection.
func (l *lane) readDeleteRetention(entries []*entry) (read []*entry, _ error) {
	byTopic := map[string][]*entry{}
	for _, e := range entries {
		byTopic[e.term.replica.Topic] = append(byTopic[e.term.replica.Topic], e)
	}
	for names := range slices.Chunk(slices.Collect(maps.Keys(byTopic)), retentionsPerRequest) {
		req := source.NewDescribeConfigs(kmsg.ConfigResourceTypeTopic, names, "delete.retention.ms")
		ctx, cancel := context.WithTimeout(l.ctx, retentionTimeout)
		resp, err := l.conn.Do(ctx, req)
		cancel()
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			ms, err := deleteRetentionOf(resp.(*kmsg.DescribeConfigsResponse), name)
			for _, e := range byTopic[name] {
				if err != nil {
					l.fail(e, err)
					continue
				}
				e.deleteRetentionMs, read = ms, append(read, e)
			}
		}
	}
	return read, nil
}

// deleteRetentionOf returns a topic's delete.retention.ms, but at least 1.
func deleteRetentionOf(resp *kmsg.DescribeConfigsResponse, topic string) (int64, error) {
	for _, r := range resp.Resources {
		if r.ResourceName != topic {
			continue
		}
		if err := source.CodeError(r.ErrorCode); err != nil {
			return 0, fmt.Errorf("%w: %w", errRetentionUnread, err)
		}
		for _, c := range r.Configs {
			if c.Name != "delete.retention.ms" || c.Value == nil {
				continue
			}
			if ms, err := strconv.ParseInt(*c.Value, 10, 64); err == nil {
				return max(ms, 1), nil
			}
		}
	}
	return 0, errRetentionUnread
}
