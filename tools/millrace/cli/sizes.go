package cli

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// reportTimeout bounds each part of a report. Reports are needed most while a broker is down, so they show what they
// have instead of waiting.
const reportTimeout = 5 * time.Second

// briefly returns a session that ends after reportTimeout.
func (s *session) briefly() (brief *session, cancel func()) {
	brief = new(*s)
	brief.ctx, cancel = context.WithTimeout(s.ctx, min(reportTimeout, s.timeout))
	return brief, cancel
}

// partitionSizes returns the size of the largest replica of each given partition. A nil set means all partitions.
func (s *session) partitionSizes(partitions kadm.TopicsSet) admin.Sizes {
	brief, cancel := s.briefly()
	defer cancel()
	sizes, err := s.manage.Sizes(brief.ctx, partitions)
	if ids := s.unansweringBrokers(err, partitions); len(ids) > 0 {
		s.notef("Some sizes may be unknown, because there is no answer from %s.", namedIDs("broker", ids))
	} else if err != nil {
		s.notef("Some sizes may be unknown: %v", admin.Concise(err))
	}
	return sizes
}

// unansweringBrokers returns the brokers that have caused the temporary error of a request to all replicas of some partitions.
func (s *session) unansweringBrokers(err error, partitions kadm.TopicsSet) (ids []int32) {
	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	if !ok || !records.IsTemporary(err) {
		return nil
	}
	for _, shard := range shards.Errs {
		ids = append(ids, shard.Broker.NodeID)
	}
	if slices.Contains(ids, -1) { // franz-go leaves out the ID of a broker that the metadata does not list
		s, cancel := s.briefly()
		defer cancel()
		live, _ := admin.BrokerIDs(s.ctx, s.client)
		topics, _ := admin.Topics(s.ctx, s.client, partitions.Topics()...) // empty after an error
		for _, t := range topics {
			for _, p := range t.Partitions {
				ids = append(ids, slices.DeleteFunc(p.Replicas, func(id int32) bool { return slices.Contains(live, id) })...)
			}
		}
	}
	return slices.DeleteFunc(slices.Compact(sortedIDs(ids)), func(id int32) bool { return id < 0 })
}

// sizeOf returns the sum over some partitions of a topic. It is unknown unless a broker has reported each of them.
func sizeOf(sizes admin.Sizes, topic string, partitions ...int32) (sum size) {
	for _, p := range partitions {
		bytes, ok := sizes[topic][p]
		if !ok {
			return size(display.UnknownSize)
		}
		sum += size(bytes)
	}
	return sum
}
