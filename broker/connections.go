package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/connadmin"
	"millrace/net/server"
)

// newConnectionAdmin returns the service that lists and closes the connections of Kafka clients and of HTTP callers.
func (b *Broker) newConnectionAdmin() *connadmin.Service {
	return connadmin.New(connadmin.Options{
		NodeID: b.config.NodeID, Audit: b.audit, Logger: b.log,
		Servers: func() []*server.Server {
			if s := b.gatewayListener.Load().Server(); s != nil {
				return []*server.Server{b.server, s}
			}
			return []*server.Server{b.server}
		},
		MayDescribe: func(c server.Client, topic string) bool {
			return b.authorizer.Permits(c, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
		},
	})
}
