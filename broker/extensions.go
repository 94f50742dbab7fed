package broker

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/admin/connadmin"
	"millrace/broker/base/extension"
	"millrace/broker/base/extension/connections"
	"millrace/broker/base/extension/lagtime"
	"millrace/broker/base/metrics/status"
	"millrace/net/server"
)

// Millrace adds requests of its own to the Kafka protocol, for example to get a node's status or to list its connections.
// They have no API keys. Each travels as a DescribeConfigs request with one resource, whose resource type is unknown to
// Kafka and identifies the request. See package extension.

// Extensions returns the table of all added requests: those of the core, and those of features such as queues and mirrors
// (see newFeatures). A controller listener answers none of them, but needs the table to authorize and audit them.
func Extensions() extension.Table {
	t := extension.Table{}
	t.Add(status.NodeRequest, status.TopicCall.Kind(), lagtime.Call.Kind(), connections.ListCall.Kind(), connections.CloseCall.Kind())
	for _, f := range newFeatures(nil) { // f.calls, which lists the feature's requests, does not use the Broker
		t.Add(f.calls()...)
	}
	return t
}

// collectHandlers sets b.handlers. It panics unless the handlers match the requests of Extensions one to one, because a request
// that is not declared there would be authorized with the wrong ACL.
func (b *Broker) collectHandlers() {
	answerStatus := func(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
		return b.status.Answer(req, b.authorizer.Describable(c))
	}
	// b.lagMonitor does not exist yet, so the closure reads the field when a request arrives.
	answerLag := func(r *extension.Request, q lagtime.Query) ([]lagtime.Group, error) { return b.lagMonitor.Answer(r, q) }
	all := append(b.connectionAdmin.Handlers(),
		extension.Handler{Type: status.NodeRequest.Type, Answer: answerStatus},
		status.TopicCall.Serve(extension.CodeOr(kerr.InvalidRequest), b.status.AnswerTopic),
		lagtime.Call.Serve(extension.CodeOr(kerr.InvalidRequest), answerLag),
	)
	for _, f := range b.features {
		all = append(all, f.handlers()...)
	}
	b.handlers = map[kmsg.ConfigResourceType]extension.Handler{}
	for _, h := range all {
		b.handlers[h.Type] = h
	}
	// b.extensions is the result of Extensions. Compare only the keys of the two maps, which are resource types.
	sameTypes := maps.EqualFunc(b.handlers, b.extensions, func(extension.Handler, extension.Kind) bool { return true })
	hasDuplicate := len(all) != len(b.handlers)
	if !sameTypes || hasDuplicate {
		panic("the handlers of the features do not match their calls")
	}
}

// describeConfigs handles DescribeConfigs, which also carries the requests of package extension.
func (b *Broker) describeConfigs(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	if len(req.Resources) == 1 {
		if h, ok := b.handlers[req.Resources[0].ResourceType]; ok {
			return h.Answer(c, req)
		}
	}
	return b.admin.DescribeConfigs(c, req)
}

// newConnectionAdmin returns the service that lists and closes the connections of Kafka clients and of HTTP callers.
func (b *Broker) newConnectionAdmin() *connadmin.Service {
	return connadmin.New(connadmin.Options{
		NodeID: b.config.NodeID, Audit: b.audit, Logger: b.log,
		Servers:     b.servers,
		MayDescribe: b.mayDescribeTopic,
	})
}

func (b *Broker) mayDescribeTopic(c server.Client, topic string) bool {
	return b.authorizer.Permits(c, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
}
