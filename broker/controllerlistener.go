package broker

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/admin"
	"millrace/broker/api/dispatch"
	"millrace/broker/base/cost"
	"millrace/broker/security/access"
	"millrace/net/peer"
	"millrace/net/server"
)

// controllerAPIs are the APIs that the controller listener serves with the same handlers as a broker. controllerTable adds
// DescribeCluster and DescribeConfigs, and the result is what Kafka's controller offers to clients. As in Kafka, the Metadata
// API is not served, which is how a client learns that it has not reached a broker.
var controllerAPIs = []kmsg.Key{
	kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate,
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
	kmsg.DescribeACLs, kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterClientQuotas,
	kmsg.DescribeUserSCRAMCredentials, kmsg.AlterUserSCRAMCredentials,
	kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken, kmsg.DescribeDelegationToken,
	kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments,
	kmsg.DescribeQuorum, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UnregisterBroker, kmsg.UnregisterController, kmsg.UpdateFeatures,
}

// controllerClients serves admin clients on the controller listener (KIP-919). It is a server of its own, which starts with
// its first connection.
//
// The listener's socket belongs to the Transport (package cluster/transport), which carries the quorum's traffic. The
// Transport accepts every connection, and hands over those whose first bytes are a Kafka request. Nodes therefore never
// pass through this server, and none of its limits or queues can delay them. On a node that is also a broker, the broker's
// clients use another server, so they cannot use up the limits of this one.
type controllerClients struct {
	*server.OnDemand
	listener *server.Listener
}

// controllerAcceptor returns the Acceptor for the controller listener with the given name. It authenticates nodes, audits
// refused TLS handshakes, and passes the connections of Kafka clients to controllerClients.
func (b *Broker) controllerAcceptor(name string) peer.Acceptor {
	a := b.nodeAuth.Acceptor(name)
	a.TLSRefused = func(from net.Addr, err error) {
		c := server.Client{Listener: &server.Listener{Name: name}}
		c.Host, _, _ = net.SplitHostPort(from.String())
		b.audit.AuthenticationFailed(c, server.MutualTLS, "" /* user */, err.Error())
	}
	a.ServeClient = func(nc net.Conn, handshakeBytes int, firstInput []byte) error {
		clients := b.controllerClients.Load()
		if clients == nil {
			return errors.New("the node is still starting")
		}
		return clients.Use(func(s *server.Server) error {
			return s.Adopt(clients.listener, server.Accepted{Conn: nc, HandshakeBytes: handshakeBytes, FirstInput: firstInput})
		})
	}
	return a
}

// serveControllerClients lets admin clients use the controller listener, if the node has one. The metadata must be up to
// date, and the node's identity checked.
func (b *Broker) serveControllerClients() {
	name, image := b.config.Cluster.ControllerListenerName, b.meta.Image()
	if name == "" {
		return
	}
	// The connection rate quota must not delay new connections on this listener. A delayed connection would count against
	// the Transport's limit on handshakes in progress, and could keep nodes out. On a listener that serves nodes, the
	// dispatcher applies the quota to a connection's first request instead. So declare that this listener serves nodes,
	// although they never reach this server.
	servesNodes := func(*server.Listener) bool { return true }
	d := b.newDispatcher(image, servesNodes)
	// A node opens a connection with a handshake request, its hello, and the Transport keeps such connections. So a hello
	// reaches this dispatcher only on a connection that began as a client's, and is refused.
	refuseHandshake := func(r *server.Request) { r.Fail("a node's hello follows a client's request") }
	d.Serve(b.controllerTable(d), refuseHandshake)
	d.Open()

	// Admin requests are few, so this server gets one event loop and lower limits than a broker's server.
	const cores = 1
	o := b.serverOptions(b.config, cores, d)
	o.Listeners = nil // the Transport accepts the connections
	o.Loops = 1       // even if net.event.loops is set
	o.NodeAPIKey = 0  // means none: a node's hello gets no exemption from this server's limits
	// Produce is not served, so the size limit of the other requests applies to all.
	o.MaxFrameBytes = o.MaxControlBytes
	o.MaxProduceBytes = 0
	// Requests and responses get at most as much memory as those of the HTTP gateway do.
	o.MaxInputBytes = min(o.MaxInputBytes, b.memory.Gateway)
	o.MaxOutputBytes = min(o.MaxOutputBytes, b.memory.Gateway)
	// Admin clients are few too, so their connections get only an eighth of a broker's limits.
	o.MaxClients /= 8
	o.MaxConnMemory /= 8
	o.MaxSocketBytes /= 8
	clients := &controllerClients{OnDemand: server.NewOnDemand(o), listener: server.ExternalListener(server.ListenerConfig{
		Name: name, TLS: b.tls.Of(name), RequiresLogin: b.config.ProtocolOf(name).UsesSASL(),
	})}
	b.controllerClients.Store(clients)
	// A broker subscribes to changes of the quotas when it registers. A node that is only a controller does so here.
	if !b.config.Cluster.IsBroker {
		b.quotas.Update(image)
		b.meta.Subscribe(image, b.followQuotas)
	}
}

// controllerTable returns the APIs of the controller listener, which it selects from a broker's API table.
func (b *Broker) controllerTable(d *dispatch.Dispatcher) []*dispatch.API {
	describeCluster := func(_ server.Client, req *kmsg.DescribeClusterRequest) *kmsg.DescribeClusterResponse {
		leadership, _ := b.meta.Leadership() // the second result is a channel for changes
		return admin.DescribeControllers(req, b.meta.Image(), b.meta.Members().Voters, leadership.Leader)
	}
	var table []*dispatch.API
	for _, api := range b.table(d) {
		switch key := kmsg.Key(api.Key); {
		case key == kmsg.DescribeCluster: // describes the controllers instead of the brokers
			table = append(table,
				dispatch.Sync(key, api.Min, api.Max, access.DescribeControllers, describeCluster).ReadOnly().Costs(cost.Single))
		case key == kmsg.DescribeConfigs: // without the resource types that Millrace adds on brokers
			table = append(table, dispatch.Sync(key, api.Min, api.Max, api.Rule, b.admin.DescribeConfigs).ReadOnly().Costs(api.Bound))
		case slices.Contains(controllerAPIs, key):
			table = append(table, api)
		}
	}
	// Suppose that the brokers enforce ACLs, but this controller has no authorizer. Its listener would be a way around the
	// ACLs, so it serves only super users while the cluster enforces them.
	if !b.config.Cluster.IsBroker && !b.authorizer.Enabled() {
		d.GuardUnenforcedACLs(table, b.config.Authorization, b.meta.Image, b.log)
	}
	return table
}

// stopControllerClients answers the requests in flight until ctx is done, and closes the clients' connections.
func (b *Broker) stopControllerClients(ctx context.Context) {
	clients := b.controllerClients.Load()
	if clients == nil {
		return
	}
	if err := clients.Shutdown(ctx); err != nil {
		b.log.Warn("closed connections to the controller listener with unsent responses at shutdown", "err", err)
	}
}
