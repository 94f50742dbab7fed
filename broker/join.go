package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/broker/cluster"
	"millrace/broker/cluster/transport"
	"millrace/broker/config"
	"millrace/broker/logdirs"
	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/segment"
)

const (
	// joinRetryInterval is the pause between two rounds of attempts to join, and joinLogInterval that between log lines.
	joinRetryInterval = 250 * time.Millisecond
	joinLogInterval   = 5 * time.Second
	// describeTimeout bounds the check that a node with data is not told to join another cluster.
	describeTimeout = 2 * time.Second
)

// resolveMembership completes b.config for a node that joins a cluster now or has joined one before. It returns that
// cluster's ID, or "" for any other node. It waits for a member until ctx ends.
func (b *Broker) resolveMembership(ctx context.Context, o Options) (clusterID string, err error) {
	a, joined, err := b.files.read(joinFile)
	if err != nil {
		return "", err
	}
	stored, hasID, err := logdirs.StoredClusterID(b.config.LogDirs)
	if err != nil {
		return "", err
	}
	former, hadMembers, err := b.formerMembers()
	if err != nil {
		return "", err
	}
	founders, agreed, err := b.files.read(foundersFile)
	if err != nil {
		return "", err
	}
	if err := b.listFormattedVoters(); err != nil {
		return "", err
	}
	switch cfg := b.config.Cluster; {
	case joined:
		err = b.checkJoinedCluster(ctx, a)
	case agreed && (len(cfg.Voters) == 0 || b.listsOnlyItself()):
		return "", b.becomeFounder(founders)
	case hadMembers:
		return former.clusterID, b.rejoin(ctx, former)
	case hasID && !cfg.JoinsOnlyVoters() && len(cfg.Voters) > 0 && !slices.ContainsFunc(b.config.LogDirs, meta.HasLog):
		return stored, b.rejoin(ctx, admission{nodeID: b.config.NodeID, clusterID: stored})
	case len(cfg.Voters) > 0 && hasID:
		return "", nil
	case len(cfg.Voters) > 0 && cfg.JoinsOnlyVoters():
		a, joined, err = b.recallMembership(ctx)
		if !joined {
			return "", err
		}
	case b.mayFound():
		var voters []config.Voter
		a, voters, err = b.foundOrJoin(ctx, o, stored)
		if len(voters) > 0 {
			return "", b.recordAgreement(a.ownEntry, voters)
		}
		if err == nil && hasID && stored != a.clusterID {
			err = otherClusterError(a.members[len(a.members)-1], a.clusterID, stored)
		}
	case hasID:
		return "", b.checkJoinedCluster(ctx, admission{clusterID: stored})
	default:
		a, err = b.join(ctx, o)
	}
	if err != nil {
		return "", err
	}
	if b.config, err = a.complete(b.config); err != nil {
		return "", err
	}
	if err := b.checkAdvertisedHost(ctx); err != nil {
		return "", err
	}
	if hasID && stored != a.clusterID {
		return "", fmt.Errorf("%s names the cluster %s, but meta.properties names %s; check log.dirs; %s",
			joinFile, a.clusterID, stored, segment.DamagedMetaAdvice)
	}
	if err := b.config.CheckClusterID(a.clusterID, "this node has been admitted to"); err != nil {
		return "", err
	}
	return a.clusterID, b.files.write(joinFile, a)
}

// rejoin makes a node that has lost its metadata log ignore the configured voters for this run. They might found a second
// quorum.
func (b *Broker) rejoin(ctx context.Context, a admission) (err error) {
	if err := b.checkJoinedCluster(ctx, a); err != nil {
		return err
	}
	b.config, err = b.config.AsMember(b.config.NodeID, a.members, "")
	return err
}

// complete returns cfg with the node's ID and the members' addresses.
func (a admission) complete(cfg *config.Broker) (*config.Broker, error) {
	if cfg.HasNodeID() && cfg.NodeID != a.nodeID {
		return nil, a.otherNodeError(cfg.NodeID)
	}
	return cfg.WithOwnEntry(a.ownEntry).AsMember(a.nodeID, a.members, ownHostTowards(a.members))
}

func (a admission) otherNodeError(node int32) error {
	return fmt.Errorf("the log dirs have joined their cluster as node %d, but this is node %d; correct node.id or log.dirs", a.nodeID, node)
}

// ownHostTowards returns the IP address from which this machine reaches the first of the addresses that has a route. The
// other nodes can reach it, whereas they often cannot resolve the machine's name. It returns "" if there is none.
func ownHostTowards(addresses []string) string {
	for _, address := range addresses {
		conn, err := net.DialTimeout("udp", address, resolveTimeout) // sends nothing
		if err != nil {
			continue
		}
		ip := conn.LocalAddr().(*net.UDPAddr).IP
		conn.Close()
		// A machine's own name may resolve to a loopback address, although the cluster spans machines.
		if host, _, _ := net.SplitHostPort(address); !ip.IsLoopback() || host == "localhost" || net.ParseIP(host) != nil {
			return ip.String()
		}
	}
	return ""
}

// join asks the configured members in turn until one has this node admitted.
func (b *Broker) join(ctx context.Context, o Options) (admission, error) {
	o.InCluster()
	var logged time.Time
	for {
		var failures []error
		for _, address := range b.config.Cluster.Join {
			d, err := b.askToJoin(ctx, address)
			if err == nil {
				return b.acceptAdmission(ctx, d, address)
			}
			if errors.Is(err, peer.ErrAuthentication) || errors.Is(err, peer.ErrNotPeer) {
				return admission{}, b.explainRejection(err)
			}
			failures = append(failures, err)
		}
		if time.Since(logged) >= joinLogInterval && ctx.Err() == nil {
			logged = time.Now()
			b.log.Info("waiting for a member of the cluster to admit this node", "addresses", b.config.Cluster.Join, "err", errors.Join(failures...),
				"remedy", "start those nodes, or correct "+config.JoinKey+"; only controllers with a controller listener found a new cluster")
			if o.Starting != nil {
				o.Starting()
			}
		}
		select {
		case <-time.After(joinRetryInterval):
		case <-ctx.Done():
			return admission{}, fmt.Errorf("join the cluster at %s: %w", strings.Join(b.config.Cluster.Join, ","), context.Cause(ctx))
		}
	}
}

// explainRejection adds the remedy to peer.ErrAuthentication or peer.ErrNotPeer.
func (b *Broker) explainRejection(err error) error {
	if errors.Is(err, peer.ErrAuthentication) {
		return fmt.Errorf("join the cluster: %w; name controller listeners or the inter-broker listener of a member in %s, and use their "+
			"security settings; %s", err, config.JoinKey, b.nodes.Remedy())
	}
	return fmt.Errorf("join the cluster: %w; name the client address of a running Millrace node, "+
		"or its inter-broker listener if that is secured", err)
}

// acceptAdmission checks the result of askToJoin.
func (b *Broker) acceptAdmission(ctx context.Context, d cluster.Description, address string) (admission, error) {
	if err := b.checkNotRunning(ctx, d); err != nil {
		return admission{}, err
	}
	b.log.Info("joining the cluster", "cluster.id", d.ClusterID, "node.id", d.NodeID, "through", address)
	return newAdmission(d, address), nil
}

// askToJoin has the member at address admit this node.
func (b *Broker) askToJoin(ctx context.Context, address string) (cluster.Description, error) {
	d, err := cluster.Describe(ctx, b.nodes.Inquirer(), address)
	if err != nil {
		return d, err
	}
	d.NodeID = b.wantedNodeID(d, address)
	if len(d.Voters) == 1 && int32(d.Voters[0].ID) == d.NodeID {
		return d, nil // no controller can answer, and a later step of the start says what to do
	}
	return cluster.Join(ctx, b.nodes.Inquirer(), address, d.NodeID)
}

// wantedNodeID returns node.id, or else the ID of the member at this node's address, whose log dirs must have been emptied.
func (b *Broker) wantedNodeID(d cluster.Description, member string) int32 {
	if b.config.HasNodeID() {
		return b.config.NodeID
	}
	members := d.Members
	for _, v := range d.Voters { // an older version names only these
		members = append(members, cluster.Member{ID: int32(v.ID), Address: v.Address})
	}
	addresses := nodeAddresses(b.config)
	joined, err := newAdmission(d, member).complete(b.config) // it may advertise another host
	if err == nil {
		addresses = append(addresses, nodeAddresses(joined)...)
	}
	for _, address := range addresses {
		id, found := cluster.NodeAt(members, address)
		if found {
			return id
		}
	}
	return cluster.NewNodeID
}

// nodeAddresses returns where other nodes reach a node.
func nodeAddresses(cfg *config.Broker) (addresses []string) {
	for _, l := range cfg.Listeners {
		if l.Name == cfg.Cluster.InterBrokerListener {
			addresses = append(addresses, net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(int(l.AdvertisedPort))))
		}
	}
	if cfg.Cluster.ControllerAddress != "" {
		addresses = append(addresses, cfg.Cluster.ControllerAddress)
	}
	return addresses
}

// checkNotRunning fails if the node was admitted with the ID of a running node. The voters would refuse it too, but only
// after the log dirs have taken the ID, and not if it is that of the only voter.
func (b *Broker) checkNotRunning(ctx context.Context, d cluster.Description) error {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	address := d.Registered
	for _, v := range d.Voters {
		if int32(v.ID) == d.NodeID && v.Address != "" {
			address = v.Address
		}
	}
	if address == "" {
		return nil
	}
	pc, err := b.nodes.Inquirer().Dial(ctx, address, peer.Identity{}, d.NodeID, peer.Inquiry)
	if err != nil {
		return nil
	}
	pc.Close()
	return fmt.Errorf("node %d is already running at %s: %w", d.NodeID, address, transport.ErrDuplicateNode)
}

func newAdmission(d cluster.Description, member string) admission {
	a := admission{nodeID: d.NodeID, clusterID: d.ClusterID}
	for _, v := range d.Voters {
		if v.Address != "" {
			a.members = append(a.members, v.Address)
		}
	}
	a.members = append(a.members, member)
	return a
}

// checkJoinedCluster fails if the member that the node is told to join belongs to another cluster than its log dirs. That
// member may be gone, so no answer is no error. Neither is the answer of a known member, which must have lost its disks.
func (b *Broker) checkJoinedCluster(ctx context.Context, a admission) error {
	own := a.clusterID
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	for _, address := range b.config.Cluster.Join {
		if slices.Contains(a.members, address) {
			continue
		}
		switch d, err := cluster.Describe(ctx, b.nodes.Inquirer(), address); {
		case err != nil:
		case d.ClusterID == own:
			return nil
		default:
			return otherClusterError(address, d.ClusterID, own)
		}
	}
	return nil
}

func otherClusterError(address, theirs, own string) error {
	return fmt.Errorf("the node at %s belongs to the cluster %s, but the log dirs belong to another cluster, %s; to make this node "+
		"join, start it with empty log dirs", address, theirs, own)
}
