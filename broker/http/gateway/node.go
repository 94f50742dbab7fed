package gateway

import (
	"millrace/broker/base/metrics/condition"
)

// ClientListener is one listener name of a cluster, as Kafka clients use it.
type ClientListener struct {
	Name, Protocol string
	Mechanisms     []string         // of SASL, as the node that describes the listener is configured
	BetweenNodes   bool             // it is the inter-broker listener
	Addresses      map[int32]string // by broker
}

// Unready returns why the node that has received the request is not ready, with the details that the caller may see.
func (c *Caller) Unready() condition.List { return c.gateway.opts.Unready(c.Identity) }

// Listeners returns the listeners of the brokers. The one between nodes comes last.
func (c *Caller) Listeners() []ClientListener { return c.gateway.opts.Listeners() }

// PortURL returns the address of one of this node's further HTTP ports for clients, or "" if the node has no such listener.
func (c *Caller) PortURL(name string) string { return c.gateway.opts.PortURL(name) }

// ClientAddresses returns a function from a broker to the address for Kafka clients, or to "" for an unknown broker. The
// Caller's own clients know a broker by its inter-broker listener, which may be closed to all but nodes.
func (c *Caller) ClientAddresses() func(broker int32) string {
	listeners := c.Listeners()
	return func(broker int32) string {
		for _, l := range listeners {
			if l.Addresses[broker] != "" {
				return l.Addresses[broker]
			}
		}
		return ""
	}
}
