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

// membership is what a node has learned about its place in a cluster. It is zero in the operator's configuration.
type membership struct {
	member, founder bool   // see AsMember and AsFounder
	defaultHost     string // advertised instead of the machine's name
	ownEntry        string // see WithOwnEntry
}

// joinAddresses parses JoinKey. As in Kafka, an entry may begin with a listener's name.
func (b *Broker) joinAddresses() (addresses []string, err error) {
	for _, entry := range b.list(JoinKey) {
		_, address, hasName := strings.Cut(entry, "://")
		if !hasName {
			address = entry
		}
		host, port, err := splitHostPort(address)
		if err != nil || host == "" || port == 0 {
			return nil, b.Invalid(JoinKey, "entry "+entry+" is not HOST:PORT")
		}
		if strings.Contains(host, "@") {
			return nil, b.Invalid(JoinKey, "entry "+entry+" is not HOST:PORT; only controller.quorum.voters takes node IDs")
		}
		addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(int(port))))
	}
	return addresses, nil
}

// isAll reports whether there are addresses and all are known to lead to l, which may be nil. That is so in Kafka's sample
// files, and means that the node is the first voter.
func (l *Listener) isAll(addresses []string) bool {
	return l != nil && len(addresses) > 0 && !slices.ContainsFunc(addresses, func(address string) bool { return !l.isAt(address) })
}

// NamesOnlyItself reports whether JoinKey in props names nothing but the controller listener in props.
func NamesOnlyItself(props map[string]string) bool {
	// Load has not checked props yet, so the invalid values are left out.
	b := Described{StaticBroker: props}.broker(core)
	_, own, _, _ := b.listeners() // after an error there is none
	addresses, _ := b.joinAddresses()
	return own.isAll(addresses)
}

// isAt reports whether an address is known to lead to l, without resolving names.
func (l *Listener) isAt(address string) bool {
	host, port, _ := splitHostPort(address)
	machine, _ := os.Hostname()
	local := host == "localhost" || host == "127.0.0.1" || host == "::1" || host == machine || isUnspecified(host)
	return host == l.AdvertisedHost && port == l.AdvertisedPort ||
		port == l.Port && (host == l.Host || local && (isUnspecified(l.Host) || l.Loopback()))
}

// IsOwnName reports whether a host that resolves to this machine cannot also stand for other nodes, as the name of a
// Kubernetes service does.
func (b *Broker) IsOwnName(host string) bool {
	return net.ParseIP(host) != nil || host == "localhost" || isMachineName(host) ||
		slices.ContainsFunc(b.Listeners, func(l Listener) bool { return l.AdvertisedHost == host })
}

// isMachineName reports whether host is the machine's name, in any domain.
func isMachineName(host string) bool {
	machine, _ := os.Hostname()
	machine, _, _ = strings.Cut(machine, ".")
	label, _, _ := strings.Cut(host, ".")
	return net.ParseIP(host) == nil && strings.EqualFold(label, machine)
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // empty if it is not an address
	return host
}

// ChooseOwnEntry returns the first of the given entries of JoinKey that the other listed nodes can use too, or "".
func (b *Broker) ChooseOwnEntry(entries []string) string {
	isRemote := func(address string) bool { return !isLoopback(hostOf(address)) && !isUnspecified(hostOf(address)) }
	if i := slices.IndexFunc(entries, isRemote); i >= 0 {
		return entries[i]
	}
	if len(entries) == 0 || slices.ContainsFunc(b.Cluster.Join, isRemote) {
		return ""
	}
	return entries[0]
}

// WithOwnEntry prepares AsMember or AsFounder for a node that has found itself at an entry of JoinKey. Listeners without an
// advertised host then use the entry's, because that name is stable and matches the certificates, whereas an IP address
// or a container's name may not. If the entry is empty or no longer listed, one with the machine's name takes its place.
func (b *Broker) WithOwnEntry(entry string) *Broker {
	next := *b
	if !slices.Contains(b.Cluster.Join, entry) {
		_, port, _ := net.SplitHostPort(b.Cluster.ControllerListener)
		entry = ""
		for _, address := range b.Cluster.Join {
			if isMachineName(hostOf(address)) && strings.HasSuffix(address, ":"+port) {
				entry = address
			}
		}
	}
	next.membership.ownEntry = entry
	return &next
}

// OwnEntry returns the entry that WithOwnEntry has chosen, or "".
func (b *Broker) OwnEntry() string { return b.membership.ownEntry }

// controllerAddress returns where other nodes reach l if no list of voters says so.
func (b *Broker) controllerAddress(l *Listener) string {
	advertised, _ := b.endpoints("advertised.listeners") // checked with the listeners
	explicit := slices.ContainsFunc(advertised, func(e endpoint) bool { return e.name == l.Name && e.host != "" })
	if entry := b.membership.ownEntry; entry != "" && (!explicit || l.AdvertisedLocally()) {
		return entry
	}
	return net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(int(l.AdvertisedPort)))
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
	return b.derive(static, membership{member: true, defaultHost: host})
}

// AsFounder returns the configuration of a node that has agreed with others on the first voters, given as ID@HOST:PORT.
func (b *Broker) AsFounder(voters []string) (*Broker, error) {
	static := maps.Clone(b.static)
	static["controller.quorum.voters"] = strings.Join(voters, ",")
	return b.derive(static, membership{member: true, founder: true})
}

func (b *Broker) derive(static map[string]string, m membership) (*Broker, error) {
	m.ownEntry = b.membership.ownEntry
	if host := hostOf(m.ownEntry); host != "" {
		m.defaultHost = host
		if isLoopback(host) || isUnspecified(host) {
			m.defaultHost = "" // clients may still be on other machines
		}
	}
	next := &Broker{table: b.table, static: static, membership: m, ceilings: b.ceilings}
	if _, err := next.fill(); err != nil {
		return nil, err
	}
	return next, nil
}
