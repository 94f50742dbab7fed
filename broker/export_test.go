package broker

import (
	"millrace/broker/data"
	"millrace/broker/replica"
	"millrace/net/server"
)

// Replicas lets tests bring a partition into a state that no client can ask for.
func (b *Broker) Replicas() *replica.Manager { return b.replicas }

// Data returns the request handlers of the data plane.
func (b *Broker) Data() *data.Service { return b.data }

// Network counts what the connections did and hold.
func (b *Broker) Network() server.Stats { return b.server.Stats() }
