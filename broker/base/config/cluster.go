package config

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Cluster holds the settings that place a node in its cluster. None of them is dynamic.
type Cluster struct {
	IsBroker, IsController bool // process.roles
	// Voters is controller.quorum.voters. By default it holds this node, without an address. It is empty if only Join
	// is set. The voters of a running cluster are a fact of the metadata quorum, and may differ.
	Voters []Voter
	Join   []string // addresses of members of the cluster; see JoinKey
	// Founding is set if Voters is the result of an agreement among the nodes in Join. The metadata log must record it.
	Founding bool
	AutoJoin bool // controller.quorum.auto.join.enable
	// listsItself is set if JoinKey names only the node's controller listener, which makes the node the first voter.
	listsItself bool
	// ControllerAddress is the HOST:PORT at which other nodes reach ControllerListener.
	ControllerAddress      string
	ControllerListener     string // the HOST:PORT to bind; empty: none
	ControllerListenerName string
	InterBrokerListener    string // the name of one of Broker.Listeners; empty on a node that is not a broker
	SecurityMigration      bool   // node.security.migration

	HeartbeatInterval               time.Duration
	SessionTimeout                  time.Duration
	ReplicaLagTimeMax               time.Duration
	LeaderImbalanceCheckInterval    time.Duration
	HighWatermarkCheckpointInterval time.Duration
	AutoLeaderRebalance             bool
	ControlledShutdown              bool
	RackAwareReads                  bool   // replica.selector.class is the rack-aware selector (KIP-392)
	ReplicaFetchCompression         string // auto | none | s2 | zstd
}

// MayReplaceAMember reports whether other machines may know this node's address, or whether it is its own bootstrap server.
func (b *Broker) MayReplaceAMember() bool {
	l := b.InterBroker()
	return b.Cluster.listsItself || l != nil && !isLoopback(l.AdvertisedHost)
}

// Voter is one entry of controller.quorum.voters. It is sent to other nodes in a founding.Statement.
type Voter struct {
	ID      int32  `json:"ID"`
	Address string `json:"Address"` // HOST:PORT of the voter's controller listener
}

// String returns the entry as ID@HOST:PORT.
func (v Voter) String() string { return fmt.Sprintf("%d@%s", v.ID, v.Address) }

// Standalone reports whether the configuration mentions no cluster. Other nodes may still have joined this one.
func (c *Cluster) Standalone() bool {
	return c.SharesListener() && len(c.Voters) > 0 || c.listsItself && c.IsBroker
}

// SharesListener reports whether the node accepts control connections on its inter-broker listener.
func (c *Cluster) SharesListener() bool { return c.IsController && c.ControllerListener == "" }

// The values of replica.selector.class that Kafka ships.
const (
	rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	LeaderSelector    = "org.apache.kafka.common.replica.LeaderSelector"
)

// IsSet reports whether the operator has set a broker config, statically or dynamically.
func (b *Broker) IsSet(name string) bool {
	_, static := b.static[name]
	_, cluster := b.clusterDefault[name]
	_, own := b.perBroker[name]
	return static || cluster || own
}

// fillCluster sets b.Cluster from the roles, the listeners and the list of voters. controllerListener may be nil.
func (b *Broker) fillCluster(controllerListener *Listener) (warnings []Warning, err error) {
	selector := b.str("replica.selector.class")
	b.Cluster = Cluster{
		IsBroker:                        b.hasRole("broker"),
		IsController:                    b.hasRole("controller"),
		HeartbeatInterval:               b.duration(heartbeatIntervalKey, time.Millisecond),
		SessionTimeout:                  b.duration("broker.session.timeout.ms", time.Millisecond),
		ReplicaLagTimeMax:               b.duration("replica.lag.time.max.ms", time.Millisecond),
		LeaderImbalanceCheckInterval:    b.duration("leader.imbalance.check.interval.seconds", time.Second),
		HighWatermarkCheckpointInterval: b.duration("replica.high.watermark.checkpoint.interval.ms", time.Millisecond),
		Founding:                        b.membership.founder,
		AutoJoin:                        b.boolean(autoJoinKey),
		SecurityMigration:               b.boolean("node.security.migration"),
		AutoLeaderRebalance:             b.boolean("auto.leader.rebalance.enable"),
		ControlledShutdown:              b.boolean("controlled.shutdown.enable"),
		RackAwareReads:                  selector == "" || selector == rackAwareSelector,
		ReplicaFetchCompression:         b.str("replica.fetch.compression"),
	}
	c := &b.Cluster
	if !c.RackAwareReads && selector != LeaderSelector {
		warnings = append(warnings, warn("ignoring unknown replica selector; consumers read from the leader", "class", selector))
	}
	if !c.IsBroker && !c.IsController {
		return nil, b.Invalid("process.roles", "must be broker, controller or broker,controller")
	}
	if c.AutoJoin != b.configured(autoJoinKey) {
		warnings = append(warnings, warn("ignoring controller.quorum.auto.join.enable, because process.roles lacks controller"))
	}
	if c.Join, err = b.joinAddresses(); err != nil {
		return nil, err
	}
	if !b.membership.member && controllerListener.isAll(c.Join) {
		c.Join, c.listsItself = nil, c.IsController && len(b.list("controller.quorum.voters")) == 0
	}
	if c.Voters, err = b.voters(); err != nil {
		return nil, err
	}
	if c.InterBrokerListener, err = b.interBrokerListener(); err != nil {
		return nil, err
	}
	switch l := controllerListener; {
	case !c.IsController:
	case l == nil && c.IsBroker && len(c.Voters) <= 1:
	case l == nil:
		return nil, b.Invalid("listeners", "a controller needs a listener that is named in controller.listener.names")
	case len(c.Voters) > 0 && c.Voters[0].Address == "" && !c.listsItself:
		warnings = append(warnings, warn("not opening the controller listener, because neither controller.quorum.voters nor "+JoinKey+" is set", "listener", l.Name))
	default:
		c.ControllerListener, c.ControllerListenerName = l.Address(), l.Name
		c.ControllerAddress = b.controllerAddress(l)
		switch i := slices.IndexFunc(c.Voters, func(v Voter) bool { return v.ID == b.NodeID }); {
		case i < 0:
		case c.listsItself || c.Founding:
			c.Voters[i].Address = c.ControllerAddress
		default:
			c.ControllerAddress = c.Voters[i].Address
		}
	}
	if c.SecurityMigration && c.SharesListener() {
		return nil, b.Invalid("node.security.migration", "needs a controller listener; stop all nodes to secure a cluster that has none")
	}
	if ms := b.Configured(heartbeatIntervalKey); ms != b.num(heartbeatIntervalKey) && b.IsSet(heartbeatIntervalKey) {
		warnings = append(warnings, warn("sending heartbeats more often than configured, so that the broker's session does not expire",
			"key", heartbeatIntervalKey, "configured", ms, "used", b.num(heartbeatIntervalKey)))
	}
	return warnings, nil
}

const (
	heartbeatIntervalKey = "broker.heartbeat.interval.ms"
	sessionTimeoutKey    = "broker.session.timeout.ms"
	autoJoinKey          = "controller.quorum.auto.join.enable"
)

// heartbeatIntervalMs shortens an interval with which the broker would lose its session. Files for Kafka have such
// intervals, because its default session is six times as long. The session is the controller's setting, so a node that
// is only a broker must expect the default, whatever its own file says.
func (b *Broker) heartbeatIntervalMs(configured int64) int64 {
	session := b.num(sessionTimeoutKey)
	if !b.hasRole("controller") {
		session = min(session, new(Broker).num(sessionTimeoutKey))
	}
	if 2*configured <= session {
		return configured
	}
	const heartbeatsPerSession = 6
	return max(session/heartbeatsPerSession, 1)
}

func (b *Broker) hasRole(role string) bool { return slices.Contains(b.list("process.roles"), role) }

// duration returns a config that counts the given unit. The result is limited to a century, so that sums of durations
// cannot overflow.
func (b *Broker) duration(name string, unit time.Duration) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	return time.Duration(min(b.num(name), int64(century/unit))) * unit
}

// voters parses controller.quorum.voters and checks it against this node's roles.
func (b *Broker) voters() ([]Voter, error) {
	const name = "controller.quorum.voters"
	var voters []Voter
	has := func(id int32) bool { return slices.ContainsFunc(voters, func(v Voter) bool { return v.ID == id }) }
	for _, entry := range b.list(name) {
		idText, address, _ := strings.Cut(entry, "@")
		id, idErr := strconv.ParseInt(idText, 10, 32)
		host, port, err := splitHostPort(address)
		if idErr != nil || id < 0 || err != nil || host == "" {
			return nil, b.Invalid(name, "entry "+entry+" is not ID@HOST:PORT")
		}
		if has(int32(id)) {
			return nil, b.Invalid(name, "node "+idText+" is listed twice")
		}
		voters = append(voters, Voter{int32(id), net.JoinHostPort(host, strconv.Itoa(int(port)))})
	}
	switch c := &b.Cluster; {
	case len(voters) == 0 && len(c.Join) > 0:
	case len(voters) == 0 && (c.IsBroker && c.IsController || c.listsItself):
		return []Voter{{ID: b.NodeID}}, nil
	case len(voters) == 0:
		return nil, b.Invalid(name, "must list the controllers of the cluster as ID@HOST:PORT, unless --join or "+JoinKey+" has their addresses")
	case c.IsController && !has(b.NodeID):
		return nil, b.Invalid(name, fmt.Sprintf("must include this node (node.id=%d), because process.roles includes controller", b.NodeID))
	case !c.IsController && has(b.NodeID):
		return nil, b.Invalid(name, fmt.Sprintf("must not include this node (node.id=%d), because process.roles does not include controller", b.NodeID))
	}
	return voters, nil
}

// interBrokerListener returns the name of the listener for replication. The default is the listener named like
// security.inter.broker.protocol, as in Kafka, or else the first listener.
func (b *Broker) interBrokerListener() (string, error) {
	const protocolKey = "security.inter.broker.protocol"
	name, protocol := strings.ToUpper(b.str("inter.broker.listener.name")), strings.ToUpper(b.str(protocolKey))
	switch {
	case !b.Cluster.IsBroker:
		return "", nil
	case b.listener(name) != nil:
	case name != "" && (len(b.list("controller.quorum.voters")) > 0 || len(b.Cluster.Join) > 0 && len(b.list("controller.listener.names")) > 0):
		return "", b.Invalid("inter.broker.listener.name", "must name one of listeners that is not a controller listener")
	case b.listener(protocol) != nil:
		name = protocol
	default:
		name = b.Listeners[0].Name
	}
	if actual := b.ProtocolOf(name); b.IsSet(protocolKey) && string(actual) != protocol {
		return "", b.Invalid(protocolKey, fmt.Sprintf("the inter-broker listener %s has the security protocol %s", name, actual))
	}
	return name, nil
}
