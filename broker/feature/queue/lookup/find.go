package lookup

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/cost"
	"millrace/broker/feature/queue/lookup/keyindex"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/trace"
	"millrace/net/server"
	"millrace/segment/batch"
)

// Find answers a FindQuery. It leaves out the hidden marks of delayed delivery.
func (s *Service) Find(c server.Client, topic string, q trace.FindQuery) (trace.FindAnswer, error) {
	const recordBytes = 24 * trace.PreviewBytes // with two copies of its JSON
	if !cost.TicketOf(c.Context()).Expect(min(q.Limit, trace.MaxRecords) * recordBytes) {
		return trace.FindAnswer{}, context.Canceled
	}
	ctx, cancel := context.WithTimeout(c.Context(), requestTimeout)
	defer cancel()
	s.stats.finds.Add(1)
	if q.Limit < 1 || q.Limit > trace.MaxRecords || len(q.Headers) > trace.MaxHeaders {
		return trace.FindAnswer{}, fmt.Errorf("ask for 1 to %d records with at most %d headers: %w", trace.MaxRecords, trace.MaxHeaders, kerr.InvalidRequest)
	}
	src, err := s.open(c, topic, q.Partition)
	if err != nil {
		return trace.FindAnswer{}, err
	}
	search := &search{source: src, cursor: q.Before, limit: q.Limit, matches: matcher(q)}
	indexed := queueconfig.Of(src.topic.Config).IndexHeader
	if i := slices.IndexFunc(q.Headers, func(h trace.Header) bool { return h.Key == indexed }); i >= 0 && indexed != "" {
		search.useIndex(keyindex.OfHeader(q.Headers[i].Value))
	} else if q.Key != nil {
		search.useIndex(keyindex.OfKey(q.Key))
	}
	if err := s.run(ctx, search); err != nil {
		return trace.FindAnswer{}, err
	}
	a := trace.FindAnswer{Next: search.next(), Indexed: search.indexed, ScannedBytes: search.scannedBytes}
	for _, h := range search.found {
		a.Records = append(a.Records, h.Record)
	}
	return a, nil
}

// matcher returns the test of a query. A null key or header value matches nothing.
func matcher(q trace.FindQuery) func(batch.Batch, *batch.Record) bool {
	names, values := make([]string, 1), make([][]byte, 1)
	return func(b batch.Batch, r *batch.Record) bool {
		if q.Key != nil && (r.Key == nil || !bytes.Equal(r.Key, q.Key)) || b.HasHidden() && b.ProducerID() == batch.BrokerProducerID {
			return false
		}
		for _, h := range q.Headers {
			names[0], values[0] = h.Key, nil
			r.HeaderValues(names, values)
			if values[0] == nil || !bytes.Equal(values[0], h.Value) {
				return false
			}
		}
		return true
	}
}
