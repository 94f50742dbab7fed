package broker

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/admin/connadmin"
	"millrace/broker/base/extension"
	"millrace/net/server"
)

type extensionHandler = func(server.Client, *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse

// describeConfigs returns the handler of DescribeConfigs, which also carries the requests of package extension.
func (b *Broker) describeConfigs() extensionHandler {
	handlers := map[kmsg.ConfigResourceType]extensionHandler{
		extension.StatusResourceType: func(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
			return b.status.Answer(req, b.authorizer.Describable(c))
		},
		extension.LagTimeResourceType: func(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
			return b.lag.Answer(c, req)
		},
		extension.TopicTrafficResourceType: func(_ server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
			return b.status.AnswerTopic(req)
		},
		extension.PurgeResourceType:           b.data.AnswerPurge,
		extension.ListConnectionsResourceType: b.connections.Answer,
		extension.CloseConnectionResourceType: b.connections.Answer,
	}
	maps.Copy(handlers, b.seams.requests)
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

// newConnectionAdmin returns the service that lists and closes the connections of Kafka clients and of HTTP callers.
func (b *Broker) newConnectionAdmin() *connadmin.Service {
	return connadmin.New(connadmin.Options{
		NodeID: b.config.NodeID, Audit: b.audit, Logger: b.log,
		Servers: b.servers,
		MayDescribe: func(c server.Client, topic string) bool {
			return b.authorizer.Permits(c, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
		},
	})
}
