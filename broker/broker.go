package broker

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/base/clock"
	"millrace/broker/base/config"
	"millrace/broker/base/decompress"
	"millrace/broker/base/extension"
	"millrace/broker/base/framing"
	"millrace/broker/base/memory"
	"millrace/broker/base/metrics/status"
	"millrace/broker/cluster"
	"millrace/broker/http"
	"millrace/broker/http/gateway"
	"millrace/broker/meta"
	"millrace/broker/node/logdirs"
	"millrace/broker/node/membership"
	"millrace/broker/security"
	"millrace/broker/security/audit"
	"millrace/broker/security/auth"
	"millrace/broker/security/badrequest"
	"millrace/broker/security/nodeauth"
	"millrace/broker/security/quota"
	"millrace/net/peer"
	"millrace/segment"
)

// Options configures a broker.
type Options struct {
	Config   *config.Broker
	Logger   *slog.Logger
	Version  string
	Web      Web
	Disk     func(dir string) segment.Disk // for tests: the disk of a log dir; nil or a nil result is the real disk
	Cores    int                           // event loops, unless net.event.loops is set; 0 means GOMAXPROCS
	Memory   int64                         // memory limit of the process in bytes; 0 means none. See memory.LimitHeap.
	Starting func()                        // if not nil, called periodically while a start makes progress or waits for nodes
	// LogLevel is the minimum level of Logger, which admin clients read and change. If it is nil, their changes have no effect.
	LogLevel *slog.LevelVar
	// InCluster, if not nil, is called during the start as soon as the node is known to be one of several. The start may then
	// wait for the other nodes.
	InCluster func()
	// Pending, if not nil, reports that the caller has yet to apply the node's file of definitions (the YAML file of
	// `millrace apply`). The health checks then say that the node is not ready.
	Pending func() bool
	// StateDir is a directory outside the log dirs in which a node records which cluster it serves. "" means none.
	StateDir string
	// Storage says whether the node may found a new cluster if its log dirs are empty although StateDir records an earlier one.
	Storage membership.Storage
	// FeatureLevel is the feature level of a cluster that this node founds. 0 means the highest. Tests set it.
	FeatureLevel int16
	// ClaimWait guards against founding a second cluster by mistake. A node with empty log dirs may belong to an existing
	// cluster, so it waits this long before it serves. A cluster that counts the node as a member can "claim" it meanwhile,
	// and the node then joins that cluster. 0 means the default. Tests set it.
	ClaimWait time.Duration
	// Timeouts sets the timeouts for detecting failures that the config cannot change. Tests set it.
	Timeouts Timeouts
	// ClockOffset, if not nil, returns a duration to add to the machine's wall clock, to simulate a wrong clock. Tests set
	// it.
	ClockOffset func() time.Duration
	// Decoders, if not nil, decodes records in place of the schema registry when the queue feature filters them by the
	// value of a field. Tests set it.
	Decoders framing.Decoders
}

// Broker is a running Millrace node. Depending on process.roles it is a broker, a controller or both.
type Broker struct {
	config         *config.Broker
	misspelledKeys []error // one error for each misspelled config key; kept here because joining a cluster replaces config
	version        string
	clusterID      string
	log            *slog.Logger
	logLevel       *slog.LevelVar
	auditToLog     audit.ServerLog  // writes audit events to the node's log, whatever logLevel is
	recentLog      status.RecentLog // keeps the latest log lines of level info and above
	startup        *status.Startup  // tracks the current step of the start, and receives the log lines too
	badRequests    *badrequest.Log
	quotas         *quota.Limiter
	startDuration  time.Duration
	clock          *clock.Clock
	memory         memory.Budget
	memoryWatch    memory.Watch
	tls            *security.TLS
	logins         *security.Logins
	checkOnly      bool // set by Check: startSecurity must write nothing

	dirs               *logdirs.Dirs
	decompressionSlots *decompress.Slots

	authorizer *auth.Authorizer // nil: everything is allowed
	audit      *audit.Log       // nil: no events are kept

	// A feature is an optional part of the server, such as tiered storage or queues.
	features []feature
	seams    seams  // the hooks that the features install in the core; see features.go
	offers   offers // the functions that the features provide to each other

	controlPlane
	brokerRole
	http       *http.Server
	ports      map[string]openPort // by name; complete before the console is served
	gateway    *gateway.Gateway
	httpRouter *gateway.Router

	hasPendingDefinitions func() bool     // see Options.Pending
	started               atomic.Bool     // the components of the node's roles exist
	running               context.Context // canceled by cancelRunning at shutdown, which ends the waits for other nodes
	cancelRunning         context.CancelFunc
	backgroundTasks       sync.WaitGroup // the goroutines that end when running is canceled
	failed                chan error     // holds the first fatal error; see Done
	shutdownOnce          sync.Once
	shutdownErr           error // the result of Shutdown

	extensions extension.Table // the requests that Millrace adds to Kafka's
}

// Start opens and recovers the log dirs, joins the cluster and starts the listeners. It returns once the node answers
// requests, and waits for other nodes until ctx ends. On error it closes everything that it opened. It changes no setting of
// the process, so several nodes can run in one.
func Start(ctx context.Context, o Options) (*Broker, error) {
	files := o.files()
	wasEmpty := files.AllEmpty()
	b, err := startOnce(ctx, o)
	claim, claimed := errors.AsType[membership.ClaimedError](err)
	if !claimed || !wasEmpty {
		return b, err
	}
	// The node began with empty log dirs, but an existing cluster has claimed it (see Options.ClaimWait). It starts again
	// to join that cluster.
	if undoErr := claim.JoinInstead(files, o.Logger); undoErr != nil {
		return nil, errors.Join(err, undoErr)
	}
	return startOnce(ctx, o)
}

// startOnce makes one attempt to start a node. If the attempt fails, it closes what it has opened.
func startOnce(ctx context.Context, o Options) (*Broker, error) {
	started := time.Now()
	b := newBroker(&o)
	if err := b.start(ctx, o); err != nil {
		b.cancelRunning()
		cleanup, cancel := context.WithTimeout(context.Background(), failedStartDrainTimeout)
		defer cancel()
		return nil, errors.Join(err, b.close(cleanup))
	}
	b.startDuration = time.Since(started)
	b.startStatus()
	b.backgroundTasks.Go(b.watchMembership)
	return b, nil
}

func (o Options) withDefaults() Options {
	if o.Pending == nil {
		o.Pending = func() bool { return false }
	}
	if o.LogLevel == nil {
		o.LogLevel = new(slog.LevelVar)
	}
	if o.InCluster == nil {
		o.InCluster = func() {}
	}
	return o
}

func (o Options) files() logdirs.Files { return logdirs.Files{Dirs: o.Config.LogDirs, Disk: o.Disk} }

// logClock, if not nil, replaces the clock of the log dirs. Tests set it to run code inside an append.
var logClock func() time.Time

// newBroker returns a node that has opened no file or port yet. It changes *o: it fills in the defaults, lowers the config's
// limits to what the memory and the file descriptors allow, and wraps the logger.
func newBroker(o *Options) *Broker {
	*o = o.withDefaults()
	budget := memory.NewBudget(o.Config, o.Memory)
	o.Config = o.Config.WithCeilings(budget.Ceilings(o.Config, maxClientConnections()))
	b := &Broker{config: o.Config, version: o.Version, memory: budget, startup: status.NewStartup(), failed: make(chan error, 1)}
	b.auditToLog = audit.NewServerLog(o.Logger.Handler(), slog.NewTextHandler(&b.recentLog, nil))
	// Log lines also go to recentLog and startup, and repeated warnings about the same disk fault are rate limited.
	o.Logger = slog.New(slog.NewMultiHandler(o.Logger.Handler(), slog.NewTextHandler(&b.recentLog, nil), b.startup))
	o.Logger = segment.LimitDiskFaults(o.Logger)
	b.log, b.logLevel = o.Logger, o.LogLevel
	b.hasPendingDefinitions = o.Pending
	b.misspelledKeys = o.Config.NearMisses
	b.running, b.cancelRunning = context.WithCancel(context.Background())
	b.badRequests = badrequest.NewLog(o.Logger, time.Now)
	b.tls = security.NewTLS(b.running, o.Logger)
	b.quotas = quota.NewLimiter(o.Config.Quotas, b.badRequests.Throttled)
	b.callChannels = map[peer.Purpose]*callChannel{}
	b.httpRouter = &gateway.Router{Budget: gateway.NewBudget(maxHTTPConnections())}
	b.gateway = gateway.New(gateway.Options{
		Seed: b.httpRouter.Seed, Dial: b.httpRouter.Dial, NewClients: o.Web.NewClients,
		Unready: b.unreadyFor, AnyOffline: b.httpRouter.AnyOffline, Listeners: b.httpRouter.ClientListeners, PortURL: b.portURL,
	})
	b.clock = clock.New(clock.Options{Dirs: o.Config.LogDirs, Offset: o.ClockOffset, Logger: o.Logger})
	b.decompressionSlots = decompress.New(o.Memory, runtime.GOMAXPROCS(0), b.quotas.ChargeDecompression)
	b.dirs = logdirs.New(logdirs.Options{
		Files: o.files(), Memory: &b.memory, Clock: b.clock, Now: logClock, Slots: b.decompressionSlots, Fail: b.fail, Logger: b.log,
	})
	b.member = membership.New(membership.Options{
		Config: o.Config, Files: o.files(), StateDir: o.StateDir, Storage: o.Storage, ClaimWait: o.ClaimWait, InCluster: o.InCluster,
		Starting: o.Starting, SilenceTimeout: o.Timeouts.SilenceTimeout, ControllerAcceptor: b.controllerAcceptor, Fail: b.fail, Logger: b.log,
	})
	b.features, b.offers = newFeatures(b), newOffers()
	b.extensions = Extensions()
	return b
}

// failedStartDrainTimeout bounds the wait for the requests that arrived during a start that has failed.
const failedStartDrainTimeout = time.Second

// start takes these steps, which have the same numbers in the package documentation. After an error the caller must close b.
//
//	1        load the credentials, and open the HTTP port, which reports the progress of the start
//	2, 3     find the cluster, and open the log dirs
//	4        catch up with the cluster's metadata, and check the log dirs against it
//	5 to 7   on a broker: recover the partitions, register with the controller, and serve clients
//	8        serve all HTTP paths
func (b *Broker) start(ctx context.Context, o Options) error {
	hasMemoryLimit := o.Memory > 0
	b.backgroundTasks.Go(func() { b.memoryWatch.Run(b.running, hasMemoryLimit, b.log) })
	if !b.config.Cluster.Standalone() {
		o.InCluster()
	}
	// Before anything is written, refuse to start if the metadata in the log dirs is too old for this version, or if an
	// earlier run has recorded there that the node does not belong to its cluster.
	if err := meta.CheckLevelOfDirs(b.config.LogDirs); err != nil {
		return err
	}
	if err := b.member.CheckFiles(false /* readOnly */); err != nil {
		return err
	}

	// Step 1: load the credentials and open the HTTP port.
	if err := b.startSecurity(ctx); err != nil {
		return err
	}
	secureHTTP, err := b.openHTTP()
	if err != nil {
		return err
	}
	defer b.startup.Finish()

	// Steps 2 and 3: find the cluster and open the log dirs.
	b.startup.Step("looking for its cluster")
	if err := b.member.CheckAdvertisedHost(ctx); err != nil {
		return err
	}
	if err := b.resolveMembership(ctx); err != nil {
		return err
	}
	if err := b.openDirs(ctx, o); err != nil {
		return err
	}
	// b.clock keeps the time on which the cluster agrees. Have it save its state in each log dir, for as long as that dir
	// has not failed.
	for _, d := range b.dirs.Opened {
		b.clock.SaveIn(o.files().DiskOf(d.Path()), d.Path(), d.Err)
	}

	// Step 4: catch up with the metadata.
	countedStart, err := b.catchUpAndCheckDirs(ctx, o)
	if err != nil {
		return err
	}

	// Steps 5 to 7: start the node's role.
	if b.config.Cluster.IsBroker {
		err = b.startBrokerRole(ctx, o, countedStart)
	} else {
		err = b.startControllerOnly(ctx)
	}
	if err != nil {
		return err
	}
	// The controller now knows of any rollback or lost metadata that the log dirs had recorded, so drop those records.
	if err := b.dirs.FinishStart(); err != nil {
		return err
	}

	// In the background, keep two things up to date: the node's stored list of the cluster's members, and the copy of the
	// node's settings in the metadata.
	b.member.KeepMembers(b.running)
	b.client.PublishSettings(ctx, b.publishedSettings())
	// A node without configured voters may still have to ask to become a voter of the metadata quorum.
	// The audit log records those requests.
	b.member.SettleVoters(b.running, b.audit.Answered)
	b.started.Store(true)
	b.memoryWatch.WatchServer(b.server)

	// Step 8: serve all HTTP paths.
	return b.serveHTTP(o.Web, secureHTTP)
}

// catchUpAndCheckDirs waits until the node's metadata is up to date. It then makes sure that no log dir has been replaced by an
// old copy, in two ways:
//   - CheckRecord fails if the metadata knows no other node, although the node has recorded some in Options.StateDir.
//   - CountStart gives each start a number and writes it to the log dirs. It refuses a dir whose number is too old.
//
// The result identifies this start, and lists the old copies that are accepted nevertheless.
func (b *Broker) catchUpAndCheckDirs(ctx context.Context, o Options) (logdirs.Start, error) {
	b.startup.Step("catching up with the cluster's metadata")
	if err := b.joinQuorum(ctx, o); err != nil {
		return logdirs.Start{}, err
	}
	if err := b.member.CheckRecord(); err != nil {
		return logdirs.Start{}, err
	}
	b.logins.WarnOfUsers(b.config)
	return b.dirs.CountStart(b.meta)
}

// resolveMembership finds out which cluster the node belongs to. If the node joins a cluster now or has joined one before,
// resolveMembership sets b.clusterID, and replaces b.config with one that has the node's ID. For any other node b.clusterID
// stays empty until openDirs sets it.
func (b *Broker) resolveMembership(ctx context.Context) (err error) {
	b.clusterID, err = b.member.Resolve(ctx, b.nodeAuth)
	b.config = b.member.Config()
	return err
}

// openDirs opens the controller listener, finds the cluster ID, and opens the log dirs under that ID.
func (b *Broker) openDirs(ctx context.Context, o Options) error {
	paths, err := logdirs.Distinct(b.config.LogDirs)
	if err != nil {
		return err
	}
	newCluster := false
	b.clusterID, newCluster, err = b.findClusterID(ctx, paths, o.Starting)
	if err != nil {
		return err
	}
	// If the config sets cluster.id, it must match. Otherwise the error says "... but the other nodes form the cluster X".
	if err := b.config.CheckClusterID(b.clusterID, "the other nodes form"); err != nil {
		return err
	}
	// Refuse to found a new cluster in empty log dirs on a machine that has served a cluster before; see Options.Storage.
	if err := b.member.CheckFounding(b.clusterID, newCluster); err != nil {
		return err
	}
	b.startup.Step("opening its log dirs and replaying their journals")
	if err := b.dirs.Open(paths, b.config, b.clusterID, b.declared().sideFilePrefixes); err != nil {
		return err
	}
	if b.memory.Cache > 0 { // the memory budget includes a cache of log data
		b.backgroundTasks.Go(func() { memory.SizeCache(b.running, b.dirs.Cache, b.memory.Cache) })
	}
	if newCluster {
		b.log.Info("log dirs are empty; creating a new cluster", "dirs", strings.Join(paths, ","))
	}
	return nil
}

// startControllerOnly takes the place of startBrokerRole on a node that is only a controller.
func (b *Broker) startControllerOnly(ctx context.Context) error {
	if err := b.member.CheckIdentity(ctx, b.failed); err != nil {
		return err
	}
	b.serveControllerClients()
	return nil
}

// startSecurity loads the credentials and rules that the node needs before it talks to any other node.
// It continues after an error, so that Check, which calls it too, reports all problems at once.
func (b *Broker) startSecurity(ctx context.Context) error {
	listenersErr := b.tls.AddListeners(b.config)
	authorizationErr := b.startAuthorization(ctx)
	errs := errors.Join(listenersErr, authorizationErr)

	var err error
	b.logins, err = security.NewLogins(b.config, b.clock, b.audit, b.badRequests, b.log) // not nil, even with an error
	errs = errors.Join(errs, err)

	b.nodeAuth, err = nodeauth.New(b.running, nodeauth.Options{
		Config: b.config, TLS: b.tls.Of, SASL: b.logins.Authenticator,
		Authorizer: b.authorizer, Audit: b.audit, Logger: b.log,
	})
	b.logins.IsOwnUser = b.nodeAuth.IsOwnUser
	return errors.Join(errs, err)
}

// Config returns the node's static configuration, with the ID that it was given if it has joined a cluster.
func (b *Broker) Config() *config.Broker { return b.config }

// fail reports err through Done, unless an earlier failure is waiting there.
func (b *Broker) fail(err error) {
	select {
	case b.failed <- err:
	default:
	}
}

// ErrDrained is the one error from Done that is not a failure: the node has left its cluster as the operator asked.
var ErrDrained = cluster.ErrDrained

// Done returns a channel that receives an error when the node cannot continue: every log dir is offline, or the node
// can no longer take part in its cluster. The caller should then call Shutdown.
func (b *Broker) Done() <-chan error { return b.failed }

// Shutdown hands the node's leaderships to other nodes, stops accepting requests, answers those in flight until ctx is
// done, flushes the logs and marks the log dirs as cleanly shut down. A second call waits for the first and returns its
// result.
//
// After Shutdown has returned, the node starts no write. Two kinds of writes may still be in progress:
//   - A write that hangs, if it goes to the remote store, the audit file or the file of Kerberos authenticators. Shutdown
//     waits at most 10 seconds for such a write.
//   - The writes of a self-test to its unnamed files.
func (b *Broker) Shutdown(ctx context.Context) error {
	b.shutdownOnce.Do(func() {
		b.handOver(ctx)
		b.shutdownErr = b.close(ctx)
	})
	return b.shutdownErr
}

// close stops the components from the top down. Components that were never started are nil.
func (b *Broker) close(ctx context.Context) error {
	// Let the HTTP requests in flight finish first, because the caller of an interrupted write would not know its outcome.
	// The HTTP port keeps serving health checks and metrics until its Shutdown below.
	if b.http != nil {
		b.http.Drain(ctx)
	}
	for _, p := range b.ports {
		p.Drain(ctx)
	}
	b.gateway.Close()

	// Answer the Kafka requests in flight. In a cluster, a forwarded request might wait for a controller that has stopped
	// too, so such waits are canceled first. A standalone node is its own controller, and lets those requests finish.
	if b.meta == nil || !b.meta.Alone() {
		b.cancelRunning()
	}
	b.stopServing(ctx)
	b.stopControllerClients(ctx)
	b.closeAudit()

	// Stop the background work and the delivery of new metadata images, and then the components that they use.
	b.cancelRunning() // a standalone node has not called it above; a second call does nothing
	b.backgroundTasks.Wait()
	if b.meta != nil {
		b.meta.StopPublishing()
	}
	b.brokerRole.close(b.features)
	b.controlPlane.close(ctx)
	var errs []error
	if b.meta != nil {
		// If the quorum has stopped because the cluster has lost metadata that this node had committed, record that in the
		// log dirs for the next start.
		errs = append(errs, b.dirs.RecordUndone(b.meta.Quorum().Err()))
	}
	if b.http != nil {
		errs = append(errs, b.http.Shutdown(ctx))
	}
	for _, p := range b.ports {
		errs = append(errs, p.Shutdown(ctx))
	}
	b.clock.Close()
	if b.logins != nil {
		b.logins.Replays.Close()
	}
	return errors.Join(append(errs, b.dirs.Close())...)
}
