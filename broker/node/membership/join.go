package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/cluster"
	"millrace/broker/cluster/transport"
	"millrace/broker/meta"
	"millrace/broker/node/logdirs"
	"millrace/broker/security/nodeauth"
	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/quorum"
	"millrace/segment"
)

const (
	// joinRetryInterval is the pause between two rounds of attempts to join, and joinLogInterval that between log lines.
	joinRetryInterval = 250 * time.Millisecond
	joinLogInterval   = 5 * time.Second
	// describeTimeout bounds the check that a node with data is not told to join another cluster.
	describeTimeout = 2 * time.Second
)

// Resolve completes the configuration of a node that joins a cluster now or has joined one before. It returns that
// cluster's ID, or "" for any other node. It waits for a member until ctx ends.
func (n *Node) Resolve(ctx context.Context, nodes *nodeauth.Policy) (clusterID string, err error) {
	n.nodes = nodes
	n.isNew.Store(!slices.ContainsFunc(n.config.LogDirs, quorum.HasJoined))
	a, joined, err := n.files.read(joinFile)
	if err != nil {
		return "", err
	}
	stored, hasID, err := logdirs.StoredClusterID(n.config.LogDirs)
	if err != nil {
		return "", err
	}
	former, hadMembers, err := n.formerMembers()
	if err != nil {
		return "", err
	}
	founders, agreed, err := n.files.read(foundersFile)
	if err != nil {
		return "", err
	}
	if err := n.listFormattedVoters(); err != nil {
		return "", err
	}
	switch cfg := n.config.Cluster; {
	case joined:
		err = n.checkJoinedCluster(ctx, a)
	case agreed && (len(cfg.Voters) == 0 || n.listsOnlyItself()):
		return "", n.becomeFounder(founders)
	case hadMembers:
		return former.clusterID, n.rejoin(ctx, former)
	case hasID && !cfg.JoinsOnlyVoters() && len(cfg.Voters) > 0 && !slices.ContainsFunc(n.config.LogDirs, meta.HasLog):
		return stored, n.rejoin(ctx, admission{nodeID: n.config.NodeID, clusterID: stored})
	case len(cfg.Voters) > 0 && hasID:
		return "", nil
	case len(cfg.Voters) > 0 && cfg.JoinsOnlyVoters():
		a, joined, err = n.recallMembership(ctx)
		if !joined {
			return "", err
		}
	case n.mayFound():
		var voters []config.Voter
		a, voters, err = n.foundOrJoin(ctx, stored)
		if len(voters) > 0 {
			return "", n.recordAgreement(a.ownEntry, voters)
		}
		if err == nil && hasID && stored != a.clusterID {
			err = otherClusterError(a.members[len(a.members)-1], a.clusterID, stored)
		}
	case hasID:
		return "", n.checkJoinedCluster(ctx, admission{clusterID: stored})
	default:
		a, err = n.join(ctx)
	}
	if err != nil {
		return "", err
	}
	if n.config, err = a.complete(n.config); err != nil {
		return "", err
	}
	if err := n.CheckAdvertisedHost(ctx); err != nil {
		return "", err
	}
	if hasID && stored != a.clusterID {
		return "", fmt.Errorf("%s names the cluster %s, but meta.properties names %s; check log.dirs; %s",
			joinFile, a.clusterID, stored, segment.DamagedMetaAdvice)
	}
	if err := n.config.CheckClusterID(a.clusterID, "this node has been admitted to"); err != nil {
		return "", err
	}
	return a.clusterID, n.files.write(joinFile, a)
}

// ReadAdmission completes the configuration of a node that has joined a cluster before. It writes nothing and asks no other node.
func (n *Node) ReadAdmission() error {
	a, joined, err := n.files.read(joinFile)
	if !joined {
		return err
	}
	cfg, err := a.complete(n.config)
	if err == nil {
		n.config = cfg
	}
	return err
}

// rejoin makes a node that has lost its metadata log ignore the configured voters for this run. They might found a second
// quorum.
func (n *Node) rejoin(ctx context.Context, a admission) (err error) {
	if err := n.checkJoinedCluster(ctx, a); err != nil {
		return err
	}
	n.config, err = n.config.AsMember(n.config.NodeID, a.members, "")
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
func (n *Node) join(ctx context.Context) (admission, error) {
	n.opts.InCluster()
	var logged time.Time
	for {
		var failures []error
		for _, address := range n.config.Cluster.Join {
			d, err := n.askToJoin(ctx, address)
			if err == nil {
				return n.acceptAdmission(ctx, d, address)
			}
			if errors.Is(err, peer.ErrAuthentication) || errors.Is(err, peer.ErrNotPeer) {
				return admission{}, n.explainRejection(err)
			}
			failures = append(failures, err)
		}
		if time.Since(logged) >= joinLogInterval && ctx.Err() == nil {
			logged = time.Now()
			n.log.Info("waiting for a member of the cluster to admit this node", "addresses", n.config.Cluster.Join, "err", errors.Join(failures...),
				"remedy", "start those nodes, or correct "+config.JoinKey+"; only controllers with a controller listener found a new cluster")
			if n.opts.Starting != nil {
				n.opts.Starting()
			}
		}
		if !wait.Sleep(ctx.Done(), joinRetryInterval) {
			return admission{}, fmt.Errorf("join the cluster at %s: %w", strings.Join(n.config.Cluster.Join, ","), context.Cause(ctx))
		}
	}
}

// explainRejection adds the remedy to peer.ErrAuthentication or peer.ErrNotPeer.
func (n *Node) explainRejection(err error) error {
	if errors.Is(err, peer.ErrAuthentication) {
		return fmt.Errorf("join the cluster: %w; name controller listeners or the inter-broker listener of a member in %s, and use their "+
			"security settings; %s", err, config.JoinKey, n.nodes.Remedy())
	}
	return fmt.Errorf("join the cluster: %w; name the client address of a running Millrace node, "+
		"or its inter-broker listener if that is secured", err)
}

// acceptAdmission checks the result of askToJoin.
func (n *Node) acceptAdmission(ctx context.Context, d cluster.Description, address string) (admission, error) {
	if err := n.checkNotRunning(ctx, d); err != nil {
		return admission{}, err
	}
	n.log.Info("joining the cluster", "cluster.id", d.ClusterID, "node.id", d.NodeID, "through", address)
	return newAdmission(d, address), nil
}

// askToJoin has the member at address admit this node.
func (n *Node) askToJoin(ctx context.Context, address string) (cluster.Description, error) {
	d, err := cluster.Describe(ctx, n.nodes.Inquirer(), address)
	if err != nil {
		return d, err
	}
	d.NodeID = n.wantedNodeID(d, address)
	if len(d.Voters) == 1 && int32(d.Voters[0].ID) == d.NodeID {
		return d, nil // no controller can answer, and a later step of the start says what to do
	}
	return cluster.Join(ctx, n.nodes.Inquirer(), address, d.NodeID)
}

// wantedNodeID returns node.id, or else the ID of the member at this node's address, whose log dirs must have been emptied.
func (n *Node) wantedNodeID(d cluster.Description, member string) int32 {
	if n.config.HasNodeID() {
		return n.config.NodeID
	}
	addresses := nodeAddresses(n.config)
	joined, err := newAdmission(d, member).complete(n.config) // it may advertise another host
	if err == nil {
		addresses = append(addresses, nodeAddresses(joined)...)
	}
	for _, address := range addresses {
		id, found := cluster.NodeAt(d.Members, address)
		if found {
			return id
		}
	}
	return cluster.NewNodeID
}

// nodeAddresses returns where other nodes reach a node.
func nodeAddresses(cfg *config.Broker) (addresses []string) {
	if l := cfg.InterBroker(); l != nil {
		addresses = append(addresses, net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(int(l.AdvertisedPort))))
	}
	if cfg.Cluster.ControllerAddress != "" {
		addresses = append(addresses, cfg.Cluster.ControllerAddress)
	}
	return addresses
}

// checkNotRunning fails if the node was admitted with the ID of a running node. The voters would refuse it too, but only
// after the log dirs have taken the ID, and not if it is that of the only voter.
func (n *Node) checkNotRunning(ctx context.Context, d cluster.Description) error {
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
	pc, err := n.nodes.Inquirer().Dial(ctx, address, peer.Identity{}, d.NodeID, peer.Inquiry)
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
func (n *Node) checkJoinedCluster(ctx context.Context, a admission) error {
	own := a.clusterID
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	for _, address := range n.config.Cluster.Join {
		if slices.Contains(a.members, address) {
			continue
		}
		switch d, err := cluster.Describe(ctx, n.nodes.Inquirer(), address); {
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
