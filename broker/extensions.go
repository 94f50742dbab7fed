package broker

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/data"
	"millrace/broker/decompress"
	"millrace/broker/extension"
	"millrace/broker/extension/trace"
	"millrace/broker/extension/waiting"
	"millrace/broker/queue/delay"
	"millrace/net/server"
	"millrace/replication"
)

type extensionHandler = func(server.Client, *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse

// describeConfigs returns the handler of DescribeConfigs, which also carries the requests of package extension.
func (b *Broker) describeConfigs() extensionHandler {
	handlers := map[kmsg.ConfigResourceType]extensionHandler{
		extension.StatusResourceType: func(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
			return b.status.Answer(req, queueCaller{c, b}.mayDescribe)
		},
		extension.FindResourceType: lookupHandler(b, func(c queueCaller, topic string, q trace.FindQuery) (any, error) {
			return b.lookups.Find(c, topic, q)
		}),
		extension.TraceResourceType: lookupHandler(b, func(c queueCaller, topic string, q trace.RecordQuery) (any, error) {
			return b.lookups.Trace(c, topic, q, c.mayDescribe)
		}),
		extension.ListWaitingResourceType:     waitingHandler(b, func(q waiting.ListQuery) int32 { return q.Partition }, b.delay.List),
		extension.CancelWaitingResourceType:   waitingHandler(b, func(q waiting.CancelQuery) int32 { return q.Partition }, b.delay.Cancel),
		extension.ListConnectionsResourceType: b.connections.Answer,
		extension.CloseConnectionResourceType: b.connections.Answer,
	}
	if !maps.EqualFunc(handlers, extension.Kinds, func(extensionHandler, extension.Kind) bool { return true }) {
		panic("the handlers do not match the rows of extension.Kinds")
	}
	return func(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
		if len(req.Resources) == 1 && handlers[req.Resources[0].ResourceType] != nil {
			return handlers[req.Resources[0].ResourceType](c, req)
		}
		return b.admin.DescribeConfigs(c, req)
	}
}

// maxLookupThrottle bounds the wait after one look-up. The rest of the debt delays later look-ups and fetches.
const maxLookupThrottle = time.Minute

// lookupHandler returns the handler of a request of package trace.
func lookupHandler[Query any](b *Broker, lookUp func(queueCaller, string, Query) (any, error)) extensionHandler {
	return func(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
		var q Query
		var answer any
		var message string
		topic, err := extension.Decode(req, &q)
		if err == nil {
			answer, err = lookUp(queueCaller{c, b}, topic, q)
		}
		if err != nil {
			message = err.Error()
		}
		resp := extension.Respond(req, answer, data.ErrorCode(err), message)
		resp.ThrottleMillis = int32(min(b.quotas.ChargeSearch(c, 0), maxLookupThrottle).Milliseconds())
		return resp
	}
}

// waitingHandler returns the handler of a request of package waiting.
func waitingHandler[Query, Answer any](
	b *Broker, partition func(Query) int32, serve func(delay.Caller, *replication.Partition, Query) (Answer, error),
) extensionHandler {
	answer := func(c server.Client, req *kmsg.DescribeConfigsRequest) (any, error) {
		var q Query
		topic, err := extension.Decode(req, &q)
		if err != nil {
			return nil, err
		}
		if t := b.meta.Image().Topic(topic); t != nil && t.Config.ViewSource != "" {
			return nil, kerr.InvalidTopicException
		}
		replica, err := b.replicas.Lookup(topic, partition(q))
		if err != nil {
			return nil, err
		}
		return serve(queueCaller{c, b}, replica, q)
	}
	return func(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
		a, err := answer(c, req)
		var message string
		if errors.Is(err, kerr.InvalidTopicException) {
			message = "the topic is a view; its delayed messages wait in its source"
		}
		return extension.Respond(req, a, data.ErrorCode(err), message)
	}
}

// queueCaller is a client as the services of the queue features see it.
type queueCaller struct {
	server.Client
	b *Broker
}

// Slot returns a decompression slot whose work is charged to the client.
func (c queueCaller) Slot(ctx context.Context) decompress.Slot {
	return c.b.decompressionSlots.For(ctx, c.Client)
}

// Searched charges the bytes that a look-up has examined.
func (c queueCaller) Searched(bytes int64) { c.b.quotas.ChargeSearch(c.Client, bytes) }

func (c queueCaller) mayDescribe(of kmsg.ACLResourceType, name string) bool {
	return c.b.authorizer.Permits(c.Client, kmsg.ACLOperationDescribe, of, name)
}
