package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"sync"
	"time"

	"millrace/broker/admin"
	"millrace/broker/config"
	"millrace/broker/controller"
	"millrace/broker/data"
	"millrace/broker/group"
	"millrace/broker/http"
	"millrace/broker/meta"
	"millrace/broker/replica"
	"millrace/broker/txn"
	"millrace/net/server"
	"millrace/segment"
	"millrace/segment/compact"
	"millrace/segment/dirmeta"
)

// Options configures a broker.
type Options struct {
	Config   *config.Broker
	Logger   *slog.Logger
	Version  string
	Disk     func(dir string) segment.Disk // for tests: the disk of a log dir; nil or a nil result is the real disk
	Cores    int                           // event loops, unless net.event.loops is set; 0 means GOMAXPROCS
	Memory   int64                         // memory limit of the process in bytes; 0 means none
	Starting func()                        // called periodically while a long start makes progress; may be nil
}

// Broker is a running Millrace node.
type Broker struct {
	config        *config.Broker
	clusterID     string
	log           *slog.Logger
	badRequests   *badRequestLog
	started       time.Time
	startDuration time.Duration
	expiry        *expiryClock
	memory        memoryBudget

	dirs               []*segment.Dir
	lost               []lostDir    // log dirs that could not be opened
	metadata           *segment.Dir // the member of dirs that holds the metadata log
	meta               *meta.Store
	replicas           *replica.Manager
	data               *data.Service
	groups             *group.Service
	controller         *controller.Controller
	admin              *admin.Admin
	producerIDs        *txn.ProducerIDs
	cleaner            *compact.Cleaner // nil if compaction is disabled
	wakeups            server.WakeupBatcher
	decompressionSlots chan struct{} // semaphore: one element per batch being decompressed
	server             *server.Server
	http               *http.Server

	failed   chan error
	stopping sync.Once
	stopErr  error
}

// Start opens and recovers the log dirs and starts the listeners. It returns once the broker answers requests. On error
// it closes everything that it opened.
func Start(ctx context.Context, o Options) (b *Broker, err error) {
	b = &Broker{config: o.Config, log: o.Logger, started: time.Now(), failed: make(chan error, 1)}
	b.badRequests = newBadRequestLog(o.Logger, time.Now)
	b.expiry = newExpiryClock(o.Logger, readClocks)
	b.expiry.resume(loadClockState(o.Config.LogDirs))
	b.memory = newMemoryBudget(o.Config, o.Memory)
	b.decompressionSlots = make(chan struct{}, min(cmp.Or(b.memory.decompressions, math.MaxInt), runtime.GOMAXPROCS(0)))
	if o.Memory > 0 {
		b.memory.limitHeap(o.Memory, len(o.Config.LogDirs))
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, b.close(ctx))
			b = nil
		}
	}()
	if err := b.openDirs(o); err != nil {
		return b, err
	}
	if err := b.checkStartCounts(); err != nil {
		return b, err
	}
	b.expiry.persistIn(o.Config.LogDirs)
	if err := b.openServices(o.Starting); err != nil {
		return b, err
	}
	if err := b.serve(o); err != nil {
		return b, err
	}
	b.startDuration = time.Since(b.started)
	return b, nil
}

// logDirOffline is called when a log dir fails, and stops the broker if that was the last one. If only the dir with the
// metadata log fails, open partitions are still served but nothing can be created; /readyz reports that.
func (b *Broker) logDirOffline(err error) {
	for _, d := range b.dirs {
		if d.Err() == nil {
			return
		}
	}
	select {
	case b.failed <- fmt.Errorf("all log dirs are offline: %w", err):
	default: // already reported
	}
}

// openServices replays the metadata log, opens the partitions that it lists and starts the log cleaner. starting may be
// nil.
func (b *Broker) openServices(starting func()) (err error) {
	if b.metadata, err = b.metadataDir(); err != nil {
		return err
	}
	if b.meta, err = meta.Open(meta.Options{
		Dir: b.metadata, Config: b.config, ClusterID: b.clusterID, Logger: b.log,
	}); err != nil {
		return err
	}
	if err := b.restoreDirIDs(b.meta.Image()); err != nil {
		return err
	}
	for _, d := range b.dirs {
		if d == b.metadata {
			continue
		}
		if err := d.SetMetadataDir(b.metadata.Path()); err != nil {
			b.log.Warn("failed to record the location of the metadata log in a log dir; a missing metadata log may go unnoticed", "dir", d.Path(), "err", err)
		}
	}
	image := b.meta.Image()
	b.replicas = replica.New(replica.Options{
		Dirs:           b.dirs,
		LostDirs:       b.lostPaths(),
		Metadata:       b.meta,
		Logger:         b.log,
		OnLoadProgress: starting,
	})
	b.data = data.New(data.Options{
		Replicas:           b.replicas,
		LogDirs:            len(b.dirs),
		Metadata:           b.meta,
		SessionSlots:       int(image.Config.FetchSessionSlots),
		FetchBudgetBytes:   b.memory.decode,
		BadRequests:        b.badRequests,
		DecompressionSlots: b.decompressionSlots,
		Now:                time.Now,
	})
	// This must precede opening the partitions: a deleted topic's directory may have the name of a newer topic.
	removed := image.Removed()
	if err := b.setOrphansAside(image, removed); err != nil {
		return err
	}
	if err := b.replicas.Load(image, removed); err != nil {
		return err
	}
	b.meta.Subscribe(image, b.replicas.Apply)
	for _, d := range b.dirs {
		d.ForgetGone()
	}
	b.replicas.FinishStartup()
	b.startCleaner()
	b.producerIDs = txn.New(b.meta, b.replicas.LargestProducerID, b.log)
	return nil
}

// setOrphansAside renames partition directories that the metadata log does not list. Only the metadata log decides
// which topics exist, but an unlisted directory is never deleted.
//
// A directory that has the name of a live topic and a missing topic ID, a corrupt one, or that of another live topic
// stays in place, and fails to open until an operator repairs it. Renaming it would silently replace it with an empty
// log.
//
// Directories of topics that the metadata log records as deleted are removed. They are left over from a crash, or from
// a log dir that was offline during the deletion.
func (b *Broker) setOrphansAside(image *meta.Image, removed map[meta.ID]string) error {
	for _, d := range b.dirs {
		_, err := d.Orphans(func(topic string, partition int32, id [16]byte) bool {
			if topic == meta.ClusterMetadata {
				return true
			}
			t := image.Topic(topic)
			if t == nil || int(partition) >= len(t.Partitions) {
				return false
			}
			return id == [16]byte{} || t.ID == meta.ID(id) || dirmeta.CorruptTopicID(id, t.ID) || image.TopicByID(id) != nil
		}, func(id [16]byte) bool {
			_, ok := removed[id]
			return ok
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// serve starts the coordinators, the listeners and the HTTP port.
func (b *Broker) serve(o Options) error {
	image := b.meta.Image()
	cfg := image.Config
	b.controller = controller.New(b.meta, controller.Options{Logger: b.log, Capacity: b.partitionCapacity})
	b.controller.SetPlacer(b.replicas)
	b.admin = admin.New(b.meta, b.controller, logDirs{b})
	b.groups = group.New(group.Options{
		Topics:   internalTopics{meta: b.meta, replicas: b.replicas, creator: b.controller, log: b.log},
		Config:   groupConfig(cfg),
		NodeID:   cfg.NodeID,
		Logger:   b.log,
		Now:      time.Now,
		ExpiryMs: b.expiry.nowMs,
	})
	b.meta.Subscribe(b.meta.Image(), b.deleteOffsetsOfDeletedTopics)
	b.watchLeaderships()
	b.groups.Start()

	d := newDispatcher(image.ClusterID, cfg.NodeID, b.memory.decode, b.groups.Disconnected, b.badRequests)
	d.serve(b.table(d))
	var err error
	if b.server, err = server.Start(b.serverOptions(cfg, o.Cores, d)); err != nil {
		return err
	}
	return b.serveHTTP(o.Version)
}

// deleteOffsetsOfDeletedTopics removes the offsets that groups committed for topics deleted between prev and next.
func (b *Broker) deleteOffsetsOfDeletedTopics(prev, next *meta.Image) {
	var gone []string
	next.EachChanged(prev, func(old, now *meta.Topic) {
		if old != nil && (now == nil || now.ID != old.ID) {
			gone = append(gone, old.Name)
		}
	})
	if len(gone) > 0 {
		b.groups.TopicsDeleted(gone...)
	}
}

// Shutdown stops accepting requests, answers those in flight until ctx is done, flushes the logs and marks the log dirs
// as cleanly shut down. A second call waits for the first and returns its result.
func (b *Broker) Shutdown(ctx context.Context) error {
	b.stopping.Do(func() { b.stopErr = b.close(ctx) })
	return b.stopErr
}

// close stops the components from the top down. Components that were never started are nil.
func (b *Broker) close(ctx context.Context) error {
	var errs []error
	b.expiry.stop()
	if b.groups != nil {
		b.groups.Close() // answers waiting JoinGroup and SyncGroup requests, so that connections can drain
	}
	if b.data != nil {
		b.data.EndWaits() // likewise for waiting fetches
	}
	if b.server != nil {
		// A client that does not read its responses does not make the shutdown fail.
		if err := b.server.Shutdown(ctx); err != nil {
			b.log.Warn("closed connections with unsent responses at shutdown", "err", err)
		}
	}
	if b.controller != nil {
		b.controller.Close()
	}
	if b.cleaner != nil {
		b.cleaner.Close()
	}
	if b.data != nil {
		b.replicas.Close()
		b.data.Close()
	}
	if b.http != nil {
		errs = append(errs, b.http.Shutdown(ctx))
	}
	for _, d := range b.dirs {
		errs = append(errs, d.Close())
	}
	return errors.Join(errs...)
}

// Done returns a channel that receives an error when every log dir is offline. The caller should then call Shutdown.
func (b *Broker) Done() <-chan error { return b.failed }
