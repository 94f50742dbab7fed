package config

import (
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
)

// JoinKey is the config that --join sets.
const JoinKey = "controller.quorum.bootstrap.servers"

// joinAddresses parses JoinKey. In Kafka's sample files the only entry is the node's own controller listener, which
// means that there is nothing to join. own may be nil.
func (b *Broker) joinAddresses(own *Listener) (addresses []string, err error) {
	entries := b.list(JoinKey)
	for _, entry := range entries {
		host, port, err := splitHostPort(entry)
		if err != nil || host == "" || port == 0 {
			return nil, b.invalid(JoinKey, "entry "+entry+" is not HOST:PORT")
		}
		if len(entries) > 1 || own == nil || !own.isAt(host, port) {
			addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(int(port))))
		}
	}
	return addresses, nil
}

// isAt reports whether an address is known to lead to l, without resolving names.
func (l *Listener) isAt(host string, port int32) bool {
	machine, _ := os.Hostname()
	local := host == "localhost" || host == "127.0.0.1" || host == "::1" || host == machine
	return host == l.AdvertisedHost && port == l.AdvertisedPort ||
		port == l.Port && (host == l.Host || local && (isUnspecified(l.Host) || l.Loopback()))
}

// JoinsOnlyVoters reports whether JoinKey names no node beyond the configured voters. Otherwise an empty node must ask the
// named one, because those voters might found a second cluster.
func (c *Cluster) JoinsOnlyVoters() bool {
	return !slices.ContainsFunc(c.Join, func(address string) bool {
		return !slices.ContainsFunc(c.Voters, func(v Voter) bool { return v.Address == address })
	})
}

// ListsOnly reports whether a node is configured as the only voter. With empty log dirs it founds a cluster by itself.
func (c *Cluster) ListsOnly(node int32) bool { return len(c.Voters) == 1 && c.Voters[0].ID == node }

// HasNodeID reports whether the operator has chosen the node's ID.
func (b *Broker) HasNodeID() bool { return b.IsSet("node.id") }

// AsMember returns the configuration of a node that has joined a cluster under the given ID. addresses are those of other
// members. If host is not empty, it is advertised for the listeners that would otherwise advertise the machine's name.
func (b *Broker) AsMember(nodeID int32, addresses []string, host string) (*Broker, error) {
	static := maps.Clone(b.static)
	delete(static, "controller.quorum.voters") // the metadata log has them
	static["node.id"] = strconv.Itoa(int(nodeID))
	static["broker.id"] = static["node.id"]
	all := slices.Concat(b.Cluster.Join, addresses)
	slices.Sort(all)
	static[JoinKey] = strings.Join(slices.Compact(all), ",")
	next := &Broker{static: static, defaultHost: host}
	if _, err := next.fill(); err != nil {
		return nil, err
	}
	return next, nil
}
