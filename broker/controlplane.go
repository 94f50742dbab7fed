package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/admin"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/cluster"
	"millrace/broker/cluster/controller"
	"millrace/broker/cluster/transport"
	"millrace/broker/http/gateway"
	"millrace/broker/meta"
	"millrace/broker/node/logdirs"
	"millrace/broker/node/membership"
	"millrace/broker/security/access"
	"millrace/broker/security/nodeauth"
	"millrace/net/server"
	"millrace/replication/quorum"
)

// controlPlane is the part of a node that every role has: its copy of the metadata and its connection to the active
// controller. A start calls findClusterID and then joinQuorum. watchMembership runs while the node is up. A shutdown calls
// handOver and then close.
type controlPlane struct {
	member        *membership.Node // how this node founds or joins a cluster
	nodeAuth      *nodeauth.Policy // how nodes authenticate each other
	transport     *transport.Transport
	meta          *meta.Store
	controller    *controller.Controller // nil unless the node has the controller role
	client        *cluster.Client
	earlyListener earlyListener // the inter-broker listener, if it is bound before the server starts
	guard         *access.Guard // nil without an authorizer
	forwarder     cluster.Forwarder
	admin         *admin.Admin

	controllerClients atomic.Pointer[controllerClients] // nil until admin clients may use the controller listener
}

// findClusterID opens the controller listener and returns the cluster ID, which is the first of these that exists:
//
//  1. The ID of the cluster that the node has joined.
//  2. The ID in the log dirs.
//  3. The ID that the voters agree on.
//
// isNew reports that the cluster is being founded now. findClusterID waits for other nodes until ctx ends, and calls onWait
// periodically meanwhile.
func (b *Broker) findClusterID(ctx context.Context, dirs []string, onWait func()) (id string, isNew bool, err error) {
	id, known, err := logdirs.StoredClusterID(dirs)
	if err != nil {
		return "", false, err
	}
	if known {
		if err := b.config.CheckClusterID(id, "the log dirs belong to"); err != nil {
			return "", false, err
		}
	}
	b.logins.SetRestarted(known) // an ID in the log dirs means that the node has run before
	if b.clusterID != "" {       // set by resolveMembership for a node that has joined a cluster
		id, known = b.clusterID, true
	}
	options := b.member.TransportOptions(id, onWait)
	// A node that founds a quorum together with other voters must describe itself to them before its metadata log is open.
	// That description is its statement. Other nodes have none.
	if s := b.member.FirstVoterStatement(); s != nil {
		options.BeforeStart = cluster.ServeStatement(*s)
	}
	// Check which nodes answer at the voters' addresses before listening, so that a misconfigured node fails before it can
	// mislead other nodes.
	if c := b.config.Cluster; !c.Standalone() && len(c.Voters) > 0 {
		if err := transport.Probe(ctx, options); err != nil {
			return "", false, err
		}
	}
	b.transport, err = transport.Listen(options)
	if err != nil || known { // with a known ID there is no need to ask the voters
		return id, false, err
	}
	return b.transport.FindClusterID(ctx)
}

// joinQuorum opens the metadata log and starts the controller, if the node has that role. It returns when the node's
// metadata image is up to date. That needs a majority of the voters, for which it waits until ctx ends.
func (b *Broker) joinQuorum(ctx context.Context, o Options) (err error) {
	if err := b.dirs.FindMetadata(); err != nil {
		return err
	}
	// Opening the metadata log may replace the file in which `kafka-storage format` has left SCRAM users, so read them first.
	formattedUsers := b.formattedUsers()
	if err := b.openMetadata(o); err != nil {
		return err
	}
	// A voter without a controller listener gets the quorum's connections on the inter-broker listener, so bind that now.
	if err := b.listenEarly(); err != nil {
		return err
	}
	b.connectController(o, formattedUsers)
	if err := b.awaitImage(ctx); err != nil {
		return fmt.Errorf("join the cluster: %w", err)
	}
	if err := meta.CheckLevelOfCluster(b.meta.Image()); err != nil {
		return fmt.Errorf("join the cluster: %w", err)
	}
	b.useImage()
	if !b.config.Cluster.IsController && quorum.HasVoter(b.meta.Members().Voters, b.config.NodeID) {
		return fmt.Errorf("node %d is a voter, but process.roles lacks controller; add that role, or remove the node from the voters", b.config.NodeID)
	}
	// Note in the other log dirs where the metadata log is, and give a dir that has lost its meta.properties its ID back.
	b.dirs.RecordMetadataDir()
	return b.dirs.RestoreIDs(b.meta.Image())
}

// openMetadata opens the metadata log as b.meta, and lets the authentication of clients and nodes use it.
func (b *Broker) openMetadata(o Options) (err error) {
	b.meta, err = meta.Open(b.metaOptions(o))
	if err != nil {
		return err
	}
	b.logins.UseMetadata(b.meta)
	// Open the Kerberos replay cache. It keeps the authenticators that were used, so that none can be replayed at this node
	// or another.
	b.logins.Replays.Open(o.files().DiskOf(b.dirs.Metadata.Path()), b.dirs.Metadata.Path())
	b.nodeAuth.SetMembers(b.memberAddresses)
	if !b.meta.Alone() {
		o.InCluster() // tells the caller that the start may wait for other nodes
	}
	return nil
}

// connectController creates the controller, if the node has that role, and the client through which the node reaches the
// active controller.
func (b *Broker) connectController(o Options, formattedUsers []*meta.UserScramCredentialRecord) {
	clientOptions := cluster.Options{
		NodeID: b.config.NodeID, ClusterID: b.clusterID, Inquirer: b.nodeAuth.Inquirer(), BrokerDialer: b.nodeAuth.BrokerDialer,
		Store: b.meta, Transport: b.transport, Handle: b.handleForwarded, Waiting: o.Starting, Logger: b.log,
		Conditions: func() json.RawMessage { return b.conditionReport(condition.Node).Encode() },
		Clock:      b.clock,
		MayForward: b.mayForwardUnsecured,

		RecordAuthenticator: b.logins.Replays.Serve,
	}
	if b.config.Cluster.IsController {
		b.createController(o, formattedUsers, &clientOptions)
	}
	b.client = b.member.Connect(clientOptions)
	if b.controller != nil {
		b.controller.SetAskLevel(b.client.AskLevel)
		b.controller.StartBalancer(b.client.AskBroker)
	}
}

// awaitImage waits until the metadata image is up to date, or this node fails. CatchUp alone could wait forever:
//
//  1. This node and other voters, all with empty log dirs, begin to found a cluster.
//  2. An existing cluster reports that they are its members, which makes each of them fail.
//  3. No controller is ever elected, so there is no metadata to catch up with.
func (b *Broker) awaitImage(ctx context.Context) (err error) {
	caughtUp := make(chan error, 1)
	go func() { caughtUp <- b.client.CatchUp(ctx) }()
	select {
	case err = <-caughtUp:
	case err = <-b.failed:
	}
	return err
}

// useImage sets up the components that need an up-to-date metadata image.
func (b *Broker) useImage() {
	b.logins.Replays.Join(b.meta.Image, b.client.RecordAuthenticator)
	b.loadACLs()
	b.guard = access.NewGuard(b.authorizer, b.meta.Image, b.declared().configRights...)
	b.forwarder = cluster.Forwarder{
		Running: b.running, Client: b.client, Guard: b.guard, Audit: b.audit,
		BadRequests: b.badRequests, AwaitLogs: b.awaitLogs,
	}
	b.httpRouter.Cluster = gateway.Cluster{
		Config: b.config, Image: b.meta.Image, Logins: b.logins.Authenticator, Authorizer: b.authorizer, DialBroker: b.client.ReachBroker,
	}
	b.admin = admin.New(b.meta.Image, b.forwarder, b.dirs, b.client.Unreachable, b.logLevel)
}

// createController sets b.controller, and adds the controller and its change handlers to clientOptions.
func (b *Broker) createController(o Options, formattedUsers []*meta.UserScramCredentialRecord, clientOptions *cluster.Options) {
	declared := b.declared() // the rules and change handlers that the features (features.go) add to the controller
	options := controller.Options{
		FeatureLevel: o.FeatureLevel, FormattedUsers: formattedUsers, Rules: declared.rules, Logger: b.log,
	}
	if b.config.Cluster.IsBroker {
		options.Capacity = b.dirs.PartitionCapacity
	}
	options.Quotas = b.quotas
	options.MaxConfigBytes = b.memory.ForConfigs(controller.DefaultMaxConfigBytes)
	options.StallTimeout = o.Timeouts.DecisionTimeout
	options.NowMs, options.ExpiryMs = b.clock.NowMs, b.clock.ExpiryMs
	b.controller = controller.New(b.meta, options)
	clientOptions.Controller = b.controller
	clientOptions.Changes = declared.changes
}

// publishedSettings returns what the other nodes need to know of this node's configuration.
func (b *Broker) publishedSettings() map[string]string {
	settings := b.config.SettingsForController()
	maps.Copy(settings, b.logins.Replays.Settings())
	return settings
}

// metaOptions returns the options with which the metadata log is opened.
func (b *Broker) metaOptions(o Options) meta.Options {
	return meta.Options{
		SnapshotBytes: b.memory.MetadataLog / 4, RetainedBytes: b.memory.MetadataLog,
		Dir: b.dirs.Metadata, Disk: o.files().InjectedDisk(b.dirs.Metadata.Path()),
		Config: b.config, ClusterID: b.clusterID, Transport: b.transport, Logger: b.log,
		RestartWait: quorum.DefaultRestartWait, ElectionTimeout: o.Timeouts.ElectionTimeout,
		RolledBack: b.dirs.RecordRollback, OnHeld: b.dirs.MetadataHeld, FoundingError: b.member.FoundingError(b.clusterID),
	}
}

// handleForwarded answers a request that a broker has forwarded to this node as the active controller.
func (b *Broker) handleForwarded(c server.Client, req kmsg.Request) (kmsg.Response, error) {
	if req, ok := req.(*kmsg.DescribeQuorumRequest); ok {
		status := b.meta.Quorum().Status()
		if !status.Active {
			return nil, meta.ErrNotController
		}
		return admin.DescribeQuorum(req, status, b.config, b.clock.Now()), nil
	}
	return b.controller.Handle(c, req)
}

// servesWithoutMetadataLog reports whether the node keeps serving its open partitions after its metadata log has failed.
// That needs two conditions:
//   - The node is standalone, so no other node can take the partitions over.
//   - The node has not been excluded from its quorum, which stops the log with quorum.ErrDiverged or quorum.ErrSuperseded.
func (b *Broker) servesWithoutMetadataLog() bool {
	return b.meta.Alone() && b.meta.Quorum().Status().Excluded == nil
}

// watchMembership reports a failure through Broker.Done when the node can no longer take part in its cluster: its metadata log has
// failed, or its broker has lost its registration. It returns after the first failure, or at shutdown.
func (b *Broker) watchMembership() {
	quorumStopped := b.meta.Quorum().Done()
	var unregistered <-chan error // delivers ErrReplaced or ErrDrained; nil on a node that is only a controller
	if b.lifecycle != nil {
		unregistered = b.lifecycle.Fatal()
	}
	for {
		select {
		case <-b.running.Done():
			return // shutdown; nothing to report
		case <-quorumStopped:
			if b.running.Err() != nil || b.servesWithoutMetadataLog() {
				quorumStopped = nil // not a failure; keep waiting for the other two events
				continue
			}
			b.fail(fmt.Errorf("the metadata log has failed: %w", b.meta.Quorum().Err()))
			return
		case err := <-unregistered:
			if errors.Is(err, ErrDrained) {
				b.member.RecordDrained()
			}
			b.fail(err)
			return
		}
	}
}

// resignTimeout bounds the wait for another voter to take over. It is the quorum's longest election timeout in production.
const resignTimeout = time.Second

// handOver moves this node's partition leaderships, and then the leadership of the quorum, to other nodes.
func (b *Broker) handOver(ctx context.Context) {
	if b.lifecycle != nil && b.config.Cluster.ControlledShutdown && hasOtherActiveBroker(b.meta.Image()) {
		err := b.lifecycle.ControlledShutdown(ctx)
		// A node whose quorum has stopped or whose registration is gone cannot hand anything over, so those errors are not
		// logged.
		expected := errors.Is(err, cluster.ErrQuorumStopped) || errors.Is(err, cluster.ErrReplaced)
		if err != nil && !expected {
			b.log.Warn("stopping without handing over partition leaderships", "err", err)
		}
	}
	// Resign as the leader of the quorum, if this node is the leader and another voter can take over.
	leadership, changed := b.meta.Leadership()
	if !leadership.Active || len(b.meta.Members().Voters) == 1 {
		return
	}
	b.meta.Quorum().Resign()
	select {
	case <-changed:
	case <-time.After(resignTimeout):
	case <-ctx.Done():
	}
}

func hasOtherActiveBroker(im *meta.Image) bool {
	return slices.ContainsFunc(im.ActiveBrokers(), func(id int32) bool { return id != im.NodeID })
}

// lastCommitTimeout bounds how long a shutdown waits for metadata commits in progress. They need other voters, which may
// have stopped too.
const lastCommitTimeout = 2 * time.Second

// close stops the components that were started. In a cluster, the commits in progress fail when ctx ends, or after lastCommitTimeout.
func (c *controlPlane) close(ctx context.Context) {
	if c.meta != nil && !c.meta.Alone() {
		ctx, cancel := context.WithTimeout(ctx, lastCommitTimeout)
		defer cancel()
		stop := context.AfterFunc(ctx, c.meta.AbandonCommits)
		defer stop()
	}
	// If the start failed before the server took over the inter-broker listener, that listener is still open.
	if l := c.earlyListener.take(); l != nil {
		l.Close()
	}
	c.member.Wait() // for its background goroutines, which Broker.stop has canceled
	if c.client != nil {
		c.client.Close()
	}
	if c.controller != nil {
		c.controller.Close()
	}
	if c.meta != nil {
		c.meta.Close()
	}
	if c.transport != nil {
		c.transport.Close()
	}
}

// formattedUsers returns the SCRAM users that `kafka-storage format --add-scram` has left in the log dirs.
func (b *Broker) formattedUsers() (users []*meta.UserScramCredentialRecord) {
	for _, d := range b.dirs.Opened {
		found, err := meta.FormattedUsers(d.Path())
		if err != nil {
			b.log.Warn("failed to read the users of kafka-storage format; a new cluster starts without them", "err", err)
		}
		users = append(users, found...)
	}
	return users
}
