package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/admin/connadmin"
	"millrace/net/server"
)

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

// servers returns those that are running of the servers for Kafka clients, for HTTP callers and for the admin clients of
// the controller listener.
func (b *Broker) servers() []*server.Server {
	all := []*server.Server{b.server, b.controllerClients.Load().running()}
	if l := b.httpRouter.Listener.Load(); l != nil {
		all = append(all, l.Server())
	}
	return slices.DeleteFunc(all, func(s *server.Server) bool { return s == nil })
}
