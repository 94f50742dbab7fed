package broker

import (
	"runtime"

	"millrace/broker/config"
	"millrace/broker/http/gateway"
	"millrace/net/server"
)

// Gateway returns the source of the Kafka connections that act as the node's HTTP callers.
func (b *Broker) Gateway() *gateway.Gateway { return b.gateway }

// listenForGateways prepares the broker's end of the connections of all nodes' gateways. o holds the options of the Kafka
// listeners, of which interBroker lends its address.
func (b *Broker) listenForGateways(o server.Options, interBroker *server.Listener) {
	b.httpRouter.Listener.Store(gateway.NewListener(server.Options{
		Handler: o.Handler, Logger: o.Logger, MemoryPressure: o.MemoryPressure,
		Loops:           max(runtime.GOMAXPROCS(0)/4, 1),
		MaxFrameBytes:   min(o.MaxFrameBytes, int(b.memory.Gateway)),
		MaxControlBytes: o.MaxControlBytes,
		MaxConnRequests: o.MaxConnRequests,
		MaxInputBytes:   min(o.MaxInputBytes, b.memory.Gateway),
		MaxOutputBytes:  min(o.MaxOutputBytes, b.memory.Gateway),
	}, &server.Listener{Name: config.HTTPListener, AdvertisedHost: interBroker.AdvertisedHost, AdvertisedPort: interBroker.AdvertisedPort}))
}
