package broker

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
	"millrace/broker/data"
	"millrace/broker/extension"
	"millrace/broker/extension/trace"
	"millrace/broker/queue/lookup"
	"millrace/broker/queue/lookup/keyindex"
	"millrace/broker/share"
	"millrace/net/server"
	"millrace/replication"
)

// startLookups starts the indexing of topics with the feature index.
func (b *Broker) startLookups() {
	b.indexes = keyindex.Start(keyindex.Options{Image: b.meta.Image, Partition: b.replicas.Partition, Slots: b.decompressionSlots, Logger: b.log})
	b.lookups = lookup.New(lookup.Options{
		Image: b.meta.Image, Replica: b.replicas.Lookup, Indexes: b.indexes, ShareState: b.shareStateOf, NowMs: b.clock.NowMs,
	})
}

// chargeSearch charges the bytes that a look-up has examined to the client's consumer_byte_rate, and returns the wait.
func (b *Broker) chargeSearch(c server.Client, n int64) time.Duration {
	if !b.quotas.Enabled() {
		return 0
	}
	return b.quotas.Account(nil, c.Principal.User(), c.ID).Searched(time.Now(), n)
}

func asksForLookup(req *kmsg.DescribeConfigsRequest) bool {
	return len(req.Resources) == 1 && (req.Resources[0].ResourceType == extension.FindResourceType || req.Resources[0].ResourceType == extension.TraceResourceType)
}

// maxLookupThrottle bounds the wait after one look-up. The rest of the debt delays later look-ups and fetches.
const maxLookupThrottle = time.Minute

// answerLookup answers the requests of package trace.
func (b *Broker) answerLookup(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	answer, err := b.lookUp(c, req)
	var message string
	if err != nil {
		message = err.Error()
	}
	resp := extension.Respond(req, answer, data.ErrorCode(err), message)
	resp.ThrottleMillis = int32(min(b.chargeSearch(c, 0), maxLookupThrottle).Milliseconds())
	return resp
}

func (b *Broker) lookUp(c server.Client, req *kmsg.DescribeConfigsRequest) (answer any, err error) {
	if req.Resources[0].ResourceType == extension.FindResourceType {
		var q trace.FindQuery
		topic, err := extension.Decode(req, &q)
		if err != nil {
			return nil, err
		}
		return b.lookups.Find(queueCaller{c, b}, topic, q)
	}
	var q trace.RecordQuery
	topic, err := extension.Decode(req, &q)
	if err != nil {
		return nil, err
	}
	return b.lookups.Trace(queueCaller{c, b}, topic, q, func(of kmsg.ACLResourceType, name string) bool {
		return b.authorizer.Permits(c, kmsg.ACLOperationDescribe, of, name)
	})
}

func (b *Broker) shareStateOf(ctx context.Context, group string, p *replication.Partition, offset int64, level int8) (trace.GroupState, error) {
	priority := 0
	if t := b.meta.Image().TopicByID(p.TopicID); t != nil && t.Config.Features.Has(config.FeaturePriority) {
		priority = int(level)
	}
	status, err := b.shares.Describe(ctx, group, p, offset, priority)
	if errors.Is(err, share.ErrNoState) {
		return trace.GroupState{State: trace.Undelivered}, nil
	}
	g := trace.GroupState{State: status.State, Deliveries: int(status.Deliveries)}
	if !status.Until.IsZero() {
		g.UntilMs = status.Until.UnixMilli()
	}
	return g, err
}
