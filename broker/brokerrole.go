package broker

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/admin/connadmin"
	"millrace/broker/api/coordinator"
	"millrace/broker/api/coordinator/storage"
	"millrace/broker/api/data"
	"millrace/broker/api/dispatch"
	"millrace/broker/api/group"
	"millrace/broker/api/group/grouplag"
	"millrace/broker/api/share"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/api/telemetry"
	"millrace/broker/api/txn"
	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/broker/base/metrics/status"
	"millrace/broker/cluster"
	"millrace/broker/meta"
	"millrace/broker/node/logdirs"
	"millrace/broker/node/replica"
	"millrace/net/call"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/replication"
	"millrace/replication/election"
	"millrace/segment/compact"
)

// brokerRole holds the components that only a node with the broker role has. They are nil until they are started.
type brokerRole struct {
	replicas           *replica.Manager
	lifecycle          *cluster.Lifecycle
	data               *data.Service
	groups             *group.Service
	lagMonitor         *grouplag.Monitor
	status             *status.Recorder
	connectionAdmin    *connadmin.Service
	handlers           map[kmsg.ConfigResourceType]extension.Handler // of the requests that Millrace adds; see collectHandlers
	telemetry          *telemetry.Service
	transactions       *txn.Service
	shares             *share.Service
	shareCoordinator   *sharestate.Service
	shareState         *sharestate.Client            // calls the share coordinators, on any broker
	calls              *call.Client                  // for requests to other brokers, over callChannels[peer.Call]
	callChannels       map[peer.Purpose]*callChannel // immutable once the listeners are bound
	callHandlers       call.Handlers
	txnRouter          *txn.Router
	txnMarkers         *txn.MarkerHandler
	cleaner            *compact.Cleaner // nil if compaction is disabled
	server             *server.Server
	peerHandshakes     peer.Handshakes           // the handshakes with other nodes that are in progress on the inter-broker listener
	outsiderHandshakes peer.Handshakes           // the same on other listeners; separate, so that clients cannot displace nodes
	controllerWatch    atomic.Pointer[peer.Conn] // the connection by which the active controller notices that this process has ended
}

// startBrokerRole opens the partitions, registers the broker and returns when it serves clients. The metadata must be up to
// date. start identifies this start of the node, and lists the log dirs that were restored from an older copy.
//
// The steps are: open the partitions (loadReplicas), bind the listeners (listen), register and wait to be unfenced (register),
// start the background work, and only then let the clients' requests run.
func (b *Broker) startBrokerRole(ctx context.Context, o Options, start logdirs.Start) (err error) {
	image := b.meta.Image()
	b.calls = b.addCallChannel(peer.Call, b.memory.CallWindow(b.otherBrokers))
	for _, f := range b.features {
		if err := f.open(o); err != nil {
			return err
		}
	}
	b.status = status.NewRecorder(b.config.NodeID, o.Version, statusSource{b})
	b.dirs.WarnIfEmptied(image)
	// A cluster can lose committed metadata, for example through recover-quorum. A replica on this node may then hold the only
	// copy of some records, although the remaining metadata would have the replica deleted or truncated. The variable doubt
	// says whether such a loss may have happened. If so, loadReplicas sets those replicas aside instead. Such a replica starts
	// again with an empty log if it is still assigned to this node, and doubt.Emptied lists it for the registration.
	doubt := b.dirs.Doubt(b.meta.Quorum().Status())
	b.startup.Step("opening and recovering its partitions")
	if err := b.loadReplicas(image, doubt, o); err != nil {
		return err
	}
	// The listeners are bound before the broker registers, because the registration states their ports, and the controller
	// treats a broker that refuses connections as dead. Clients' requests wait until dispatcher.Open, which runs when this
	// function returns.
	dispatcher, err := b.listen(image, o)
	if err != nil {
		return err
	}
	defer dispatcher.Open()
	b.startup.Step("registering with the controller")
	if err := b.member.CheckIdentity(ctx, b.failed); err != nil {
		// The node may belong to another cluster, so the waiting clients must get no answer from this one. With a canceled
		// context, Shutdown closes their connections before the deferred dispatcher.Open lets their requests run.
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		_ = b.server.Shutdown(canceled) // its error only says that connections were closed early
		return err
	}
	b.serveControllerClients() // admin clients on the controller listener, if the node has one
	if err := b.register(ctx, image, start, doubt.Emptied(image)); err != nil {
		return err
	}
	if err := b.lifecycle.AwaitClock(ctx); err != nil {
		return err
	}

	// The partitions have their roles and the cluster's time is known, so the background work may begin.
	b.dirs.AllowDeletion(b.client)
	b.cleaner = b.dirs.StartCleaner(b.seams.holdsTombstones) // b.seams holds the hooks of the optional features
	b.startAuditTopic()
	b.watchLeaderships()
	b.groups.Start()
	b.transactions.Start()
	b.shareCoordinator.Start()
	b.startLagMonitor()
	for _, f := range b.features {
		f.start()
	}
	return nil
}

// loadReplicas opens the partitions that image assigns to this broker.
func (b *Broker) loadReplicas(image *meta.Image, doubt logdirs.Doubt, o Options) error {
	b.replicas = replica.New(replica.Options{
		Dirs:       b.dirs.Opened,
		LostDirs:   b.dirs.LostPaths(),
		Metadata:   b.meta,
		Controller: b.client,
		Policies:   b.seams.logPolicies,
		Remote:     b.seams.remoteLog,
		Node: replication.NodeOptions{
			ID: b.config.NodeID, Propose: b.client.Propose, Dial: b.client.DialBroker,
			Compression: b.config.Cluster.ReplicaFetchCompression, Logger: b.log,
			Timeouts: o.Timeouts.forISR(b.config.Cluster.ReplicaLagTimeMax), SilenceTimeout: o.Timeouts.SilenceTimeout,
			Memory:        b.memory.ForReplication(len(b.dirs.Opened), b.otherBrokers),
			MaxBatchBytes: func() int64 { return b.meta.Image().MaxBatchBytes() },
		},
		Logger:         b.log,
		OnLoadProgress: o.Starting,
	})
	if err := b.dirs.Load(b.meta, b.replicas, image, doubt); err != nil {
		return err
	}
	if b.controller != nil {
		b.controller.SetPlacer(b.replicas)
	}
	return nil
}

// listen creates the request handlers and binds the listeners. Requests wait until the dispatcher is opened.
func (b *Broker) listen(image *meta.Image, o Options) (d *dispatch.Dispatcher, err error) {
	cfg := image.Config
	servesNodes := func(l *server.Listener) bool {
		return l.Name == b.config.Cluster.InterBrokerListener && !b.meta.Alone()
	}
	d = b.newDispatcher(image, servesNodes)
	b.quotas.Update(image)
	b.telemetry = telemetry.New(b.meta.Image)
	b.callHandlers = d.CallHandler
	b.createServices(cfg, o)

	// Install the handlers and start the server.
	b.collectHandlers()
	d.Serve(b.table(d), func(r *server.Request) { b.acceptPeer(d, r) })
	options := b.serverOptions(cfg, o.Cores, d)
	options.Admit, options.ServesNodes = d.Accept, servesNodes
	// A voter without a controller listener has already bound the inter-broker listener, to reach the other voters during
	// its start. early is that socket, which the server takes over. On any other node, early is nil.
	interBroker := slices.IndexFunc(options.Listeners, func(l server.ListenerConfig) bool {
		return l.Name == cfg.Cluster.InterBrokerListener
	})
	early := b.earlyListener.take()
	options.Listeners[interBroker].Bound = early
	b.server, err = server.Start(options)
	if err != nil {
		if early != nil {
			early.Close()
		}
		return nil, err
	}
	l := b.server.Listeners()[interBroker]
	b.listenForGateways(options, l)
	if cfg.Cluster.SharesListener() { // the metadata quorum's connections use this listener too
		b.announce(l.AdvertisedHost, l.AdvertisedPort)
	}
	return d, nil
}

// createServices creates the services that handle requests, each after those that it uses. b.seams holds the hooks by which the
// features, such as queues and tiering, extend the services.
func (b *Broker) createServices(cfg *config.Broker, o Options) {
	b.prepareShareState(cfg)
	b.txnRouter = &txn.Router{Image: b.meta.Image, Caller: b.calls, MarkerEpoch: txn.MarkerEpochsOf(b.replicas)}
	b.data = b.newDataService(cfg)
	b.transactions = txn.New(txn.Options{
		Config:            cfg.Transactions,
		OffsetsPartitions: func() int32 { return int32(b.meta.Image().ForNewTopic(cfg.NodeID, "offsets.topic.num.partitions")) },
		Host:              b.coordinatorHost(b.internalTopics()),
		Listener:          cfg.Cluster.InterBrokerListener,
		Caller:            b.calls,
		ProducerIDs:       txn.NewProducerIDs(b.client, b.replicas.LargestProducerID, b.log),
		Version:           func() int16 { return b.meta.Image().TransactionVersion() },
		ExpiryMs:          b.dirs.ExpiryMs,
		RewrittenMs:       b.seams.lastFailbackMs,
	})
	b.groups = group.New(group.Options{
		Host:     b.coordinatorHost(b.internalTopics().ForGroups()),
		Image:    b.meta.Image,
		Config:   cfg.GroupCoordinator,
		ExpiryMs: b.dirs.ExpiryMs,

		AddToTransaction: b.txnRouter.AddToTransaction,
		CreateTopics:     b.forwarder.Create,
		MayCreate:        b.guard.MayCreate,
		MayMatch:         b.guard.MayMatch,
		ShareState:       b.shareState,
		HighWatermark:    b.inSyncHighWatermark,
		Call:             b.calls.Call,
		LogRefusal:       b.badRequests.MemberRefused,
	})
	b.txnMarkers = &txn.MarkerHandler{Replicas: b.replicas, WriteData: b.data.WriteMarker, WriteOffsets: b.groups.WriteMarker}
	b.shares = b.newShareService()
	b.connectionAdmin = b.newConnectionAdmin()
	for _, f := range b.features {
		f.connect(o)
	}
}

// newDataService creates the service that handles Produce and Fetch. b.txnRouter must be set.
func (b *Broker) newDataService(cfg *config.Broker) *data.Service {
	// Without an authorizer, dataGuard must be a nil interface and not hold a nil pointer, so that Produce and Fetch skip
	// their checks.
	var dataGuard data.Guard
	if b.guard != nil {
		dataGuard = b.guard
	}
	checker := &data.BatchChecker{
		Slots: b.decompressionSlots, MaxDecompressedBytes: b.memory.Decompressed,
		Checks: b.seams.appendChecks, Now: b.clock.Now, ClockUncertainty: b.clock.Doubt,
	}
	return data.New(data.Options{
		Replicas:         b.replicas,
		Guard:            dataGuard,
		Checker:          checker,
		AddToTransaction: b.txnRouter.AddToTransaction,
		RaiseHold:        b.seams.raiseHold,
		Traffic:          &b.status.Traffic,
		LogDirs:          len(b.dirs.Opened),
		Metadata:         b.meta,
		SessionSlots:     int(cfg.FetchSessionSlots),
		FetchBudgetBytes: b.memory.Decode,
		CopyBudgetBytes:  b.memory.Output,
		BadRequests:      b.badRequests,
		Slots:            b.decompressionSlots,
		Filter:           b.seams.fetchFilter,
		SessionBytes:     b.memory.State.FetchSessions,
		Now:              time.Now,
		ClusterTime:      b.clock.Now,
	})
}

// register registers the broker, subscribes its components to the metadata changes after image, and waits until the
// controller has unfenced the broker.
//
// The registration reports the replicas that may lack records:
//   - those whose logs were found to be damaged when they were opened;
//   - those in the log dirs that were restored from an older copy (start.Restored);
//   - those in emptied, whose logs were set aside.
func (b *Broker) register(ctx context.Context, image *meta.Image, start logdirs.Start, emptied []election.PartitionID) error {
	info := meta.LocalBrokerInfo(b.config)
	info.Settings = b.publishedSettings()
	for i, l := range b.server.Listeners() {
		info.EndPoints[i].Port = uint16(l.AdvertisedPort)
	}
	var dirs []cluster.LogDir
	for _, d := range b.dirs.Opened {
		dirs = append(dirs, d)
	}
	b.lifecycle = cluster.NewLifecycle(b.client, cluster.LifecycleOptions{
		Dirs: dirs, FailedDirs: b.replicas.FailedDirs, UnwritableDirs: b.replicas.UnwritableDirs, ReportLogs: b.replicas.ReportLogs,
		OnStanding: b.replicas.Node().StandingChanged, OnLinkChange: func(id int32) { b.failCalls(id, errLinkChange) },
	})
	epoch, err := b.lifecycle.Register(ctx, start.Incarnation(), info, append(b.replicas.Damaged(start.Restored), emptied...))
	if err != nil {
		return fmt.Errorf("register with the controller: %w", err)
	}
	// Each log dir counts the node's starts, so that an older copy can be recognized. The controller now knows of the restored
	// log dirs, so they may record this start too. From then on they count as current.
	b.dirs.CountRestored(start)
	// The current image has the registration. Wait until every subscriber has seen it, so that the partitions have their
	// roles before the broker asks to be unfenced.
	registeredVersion := b.meta.Image().Version
	b.replicas.Activate(epoch)
	b.meta.Subscribe(image, b.replicas.Apply)
	b.meta.Subscribe(image, b.reportTopicsToGroups)
	b.meta.Subscribe(image, b.disconnectFenced)
	b.meta.Subscribe(image, b.admin.TrackBrokers)
	b.meta.Subscribe(image, b.admin.TrackDeletions)
	b.meta.Subscribe(image, b.followQuotas)
	if err := b.meta.AwaitPublished(ctx, registeredVersion); err != nil {
		return err
	}
	b.replicas.FinishStartup()
	b.lifecycle.Start()
	return b.lifecycle.AwaitActive(ctx)
}

// awaitLogs waits until this broker has opened or deleted the logs that the images applied so far require, or ctx is done.
func (b *Broker) awaitLogs(ctx context.Context) {
	if b.config.Cluster.IsBroker {
		b.replicas.AwaitLogs(ctx)
	}
}

// reportTopicsToGroups tells the group and share coordinators of the topics created or deleted between prev and next.
func (b *Broker) reportTopicsToGroups(prev, next *meta.Image) {
	var gone []string
	next.EachChanged(prev, func(old, now *meta.Topic) {
		switch {
		case old == nil: // created
			b.groups.TopicsCreated()
		case now == nil, now.ID != old.ID: // deleted, or deleted and created again
			gone = append(gone, old.Name)
		}
	})
	if len(gone) > 0 {
		b.groups.TopicsDeleted(gone...)
		b.shareCoordinator.TopicsDeleted()
	}
}

// stopServing answers the requests in flight until ctx is done, and closes the clients' connections.
func (b *Broker) stopServing(ctx context.Context) {
	for _, f := range slices.Backward(b.features) {
		f.stop()
	}
	if b.lagMonitor != nil {
		b.lagMonitor.Close()
	}
	if b.groups != nil {
		b.groups.Close() // answers waiting JoinGroup and SyncGroup requests, so that connections can drain
	}
	if b.transactions != nil {
		b.transactions.Close()
	}
	if b.shares != nil {
		b.shares.Close()
	}
	if b.shareCoordinator != nil {
		b.shareState.Close() // the client of the share coordinators; ends its retries
		b.shareCoordinator.Close()
	}
	if b.data != nil {
		b.data.EndWaits() // answers waiting fetches, so that connections can drain
	}
	if l := b.httpRouter.Listener.Load(); l != nil {
		if err := l.Shutdown(ctx); err != nil {
			b.log.Warn("closed the connections of HTTP callers with unsent responses at shutdown", "err", err)
		}
	}
	if b.server != nil {
		// A client that does not read its responses does not make the shutdown fail.
		if err := b.server.Shutdown(ctx); err != nil {
			b.log.Warn("closed connections with unsent responses at shutdown", "err", err)
		}
	}
}

// close stops the components that were started. The caller must already have stopped the delivery of new images to them.
func (r *brokerRole) close(features []feature) {
	for _, c := range r.callChannels {
		c.client.Close()
	}
	if r.lifecycle != nil {
		r.lifecycle.Close()
	}
	for _, f := range slices.Backward(features) {
		f.close()
	}
	if r.cleaner != nil {
		r.cleaner.Close()
	}
	if r.replicas != nil {
		r.replicas.Close()
	}
	if r.data != nil {
		r.data.Close()
	}
}

// otherBrokers returns the number of other brokers, among which the memory for connections between brokers is divided. It
// is at least 2, so that a cluster that is still being formed counts as a cluster of three brokers.
func (b *Broker) otherBrokers() int { return max(len(b.meta.Image().Brokers)-1, 2) }

func (b *Broker) startLagMonitor() {
	b.lagMonitor = grouplag.Start(grouplag.Options{
		Image: b.meta.Image, Progress: b.groups.Progress, Peek: b.shareState.Peek, Call: b.calls.Call, Count: b.seams.countLag,
		NowMs: b.clock.NowMs, Permits: b.authorizer.Permits,
	})
}

// inSyncHighWatermark returns the high watermark of this broker's replica, or 0 unless the replica is in sync in the partition's
// current leader epoch. Any other replica may have records that an unclean election has discarded.
func (b *Broker) inSyncHighWatermark(t *meta.Topic, partition int32) int64 {
	p, err := b.replicas.Lookup(t.Name, partition)
	if err != nil || p.TopicID != t.ID || p.CheckFollowerRead(t.Partitions[partition].LeaderEpoch) != nil {
		return 0
	}
	return p.HighWatermark()
}

// watchLeaderships installs a callback that tells each coordinator when the leadership of one of its partitions changes.
func (b *Broker) watchLeaderships() {
	b.replicas.OnLeadershipChange(func(p *replication.Partition, _ int32, _ bool) {
		switch p.Topic {
		case meta.ConsumerOffsets:
			b.groups.LeadershipChanged()
		case meta.TransactionState:
			b.transactions.LeadershipChanged()
		case meta.ShareGroupState:
			b.shareCoordinator.LeadershipChanged()
		}
	})
}

func (b *Broker) coordinatorHost(topics coordinator.Topics) coordinator.Host {
	return coordinator.Host{Topics: topics, NodeID: b.config.NodeID, Logger: b.log, Now: time.Now, ClusterTime: b.clock.Now}
}

func (b *Broker) internalTopics() storage.Topics {
	return storage.New(b.meta, b.replicas, b.forwarder, b.log)
}
