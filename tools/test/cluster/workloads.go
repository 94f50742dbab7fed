package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"millrace/tools/test/ordering"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/defaults"
	"millrace/tools/test/rig/delay"
	"millrace/tools/test/rig/exactlyonce"
	"millrace/tools/test/rig/membership"
	"millrace/tools/test/rig/mirrored"
	"millrace/tools/test/rig/queue"
	"millrace/tools/test/rig/workqueue"
)

// The workloads that a schedule draws. It always has a rig.Workload too.
const (
	franzGo         = "franz-go"
	librdkafka      = "librdkafka"
	exactlyOnce     = "exactly-once"
	shareGroup      = "share-group"
	groupMembers    = "group-members"
	delayedMessages = "delayed-messages"
	twoReplicas     = "two-replicas"
	workQueue       = "work-queue"
	emptyQueue      = "empty-queue"
	cachedRecords   = "cached-records"
	mirrorTarget    = "mirror-target"
	mirrorSource    = "mirror-source"
	schemaRegistry  = "schemas"
	compaction      = "compaction"
	retention       = "retention"
	topicChurn      = "topic-churn"
	orderedKeys     = "ordered-keys" // only on request
)

var workloadNames = []string{
	franzGo, librdkafka, exactlyOnce, shareGroup, groupMembers, delayedMessages, twoReplicas, workQueue, cachedRecords, mirrorTarget, mirrorSource,
	schemaRegistry, emptyQueue, compaction, retention, topicChurn, orderedKeys,
}

// workloadSettings are those that the nodes get only in a schedule with the workload.
var workloadSettings = map[string][]string{
	cachedRecords:  cacheSettings,
	schemaRegistry: registrySettings,
	compaction:     mirrored.CleanerSettings,
	topicChurn:     {"log.segment.delete.delay.ms=1000"},
	orderedKeys:    ordering.BrokerSettings,
}

const (
	// recordsTick keeps the load of the rig.Workload light.
	recordsTick = 50 * time.Millisecond
	// shortRequestTimeout is that of the clients with rig.ShortTimeouts.
	shortRequestTimeout = 2 * time.Second
)

// clients is what the workloads of rig have in common.
type clients interface {
	Progress() map[string]int64
	Failures() error
	Finish(context.Context) error
	Summary() string
}

type workload struct {
	clients
	requestTimeout time.Duration
	// comparableTopics lose no records to retention, so their files are equal on all replicas.
	comparableTopics []string
}

// check runs the checks that need a cluster that serves.
func (w workload) check(ctx context.Context) error {
	if c, ok := w.clients.(interface{ Check(context.Context) error }); ok {
		if err := c.Check(ctx); err != nil {
			return fmt.Errorf("%T: %w", c, err)
		}
	}
	return w.Failures()
}

// startWorkloads returns when every workload makes progress. The clients end with ctx or with the process.
func (t *trial) startWorkloads(ctx context.Context) (err error) {
	if t.records, err = rig.StartWorkload(ctx, t.cluster.bootstrap(), t.cluster, t.schedule.seed, recordsTick); err != nil {
		return err
	}
	names := t.schedule.workloads
	started := make([]workload, len(names))
	err = rig.Together(sequence(0, int32(len(names)-1)), func(i int32) (err error) {
		if started[i], err = t.startWorkload(ctx, names[i]); err != nil {
			return fmt.Errorf("start the workload %s: %w", names[i], err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	t.workloads = append(started, workload{clients: t.records, requestTimeout: shortRequestTimeout})
	if t.cluster.store != nil {
		if t.tiered, err = startTieredReader(ctx, t.cluster, t.schedule.seed); err != nil {
			return err
		}
		t.workloads = append(t.workloads, workload{clients: t.tiered})
	}
	return t.cluster.awaitInSync(ctx)
}

func (t *trial) startWorkload(ctx context.Context, name string) (w workload, err error) {
	c, bootstrap, seed := t.cluster, t.cluster.bootstrap(), t.schedule.seed
	w.requestTimeout = shortRequestTimeout
	switch name {
	case franzGo:
		return t.startLibrary(ctx, defaults.FranzGo)
	case librdkafka:
		return t.startLibrary(ctx, defaults.Librdkafka)
	case exactlyOnce:
		o := exactlyonce.Options{Seed: seed, KeepOldEpoch: t.options.keepOldEpoch}
		if o.Log, err = t.createLog(name); err != nil {
			return w, err
		}
		w.comparableTopics = []string{exactlyonce.InputTopic, exactlyonce.OutputTopic, "__transaction_state"}
		w.clients, err = exactlyonce.Start(ctx, bootstrap, c, o)
	case shareGroup:
		if err := queue.CheckHeldRecord(ctx, bootstrap, c); err != nil {
			return w, err
		}
		w.comparableTopics = []string{queue.DeadLetterTopic}
		w.clients, err = queue.Start(ctx, bootstrap, c, seed)
	case groupMembers:
		w.clients, err = membership.Start(ctx, bootstrap, c, seed)
	case delayedMessages:
		w.clients, err = delay.Start(ctx, bootstrap, c, seed)
	case workQueue:
		w.clients, err = workqueue.Start(ctx, bootstrap, c, seed)
	case emptyQueue:
		w.clients, err = startEmptyQueueClients(ctx, c)
	case twoReplicas:
		w.clients, err = startTopicClients(ctx, c, twoReplicaTopic, nil, rig.DefaultPace.ValueBytes, seed)
	case cachedRecords:
		w.comparableTopics = []string{cachedTopic}
		w.clients, err = startCachedClients(ctx, c, seed)
	case compaction:
		w.clients, err = startCompactionClients(ctx, c, seed)
	case retention:
		w.clients, err = startRetentionClients(ctx, c, seed)
	case topicChurn:
		w.clients, err = startChurnClients(ctx, c)
	case orderedKeys:
		w.requestTimeout = defaults.Librdkafka.RequestTimeout
		w.clients, err = ordering.Start(ctx, bootstrap, c, ordering.Options{Dir: t.job.Dir, Seed: seed, Unordered: t.options.unordered})
	case schemaRegistry:
		w.requestTimeout, w.comparableTopics = registryTimeout, []string{validatedTopic}
		var clientLog *os.File
		if clientLog, err = t.createLog(name); err != nil {
			return w, err
		}
		w.clients, err = startSchemaClients(ctx, c, clientLog)
	case mirrorSource:
		w.requestTimeout = sourceRequestTimeout
		fallthrough
	case mirrorTarget:
		w.clients, err = startMirrorClients(ctx, c, name, t.job.Dir, seed)
	}
	return w, err
}

func (t *trial) startLibrary(ctx context.Context, library defaults.Library) (w workload, err error) {
	c := t.cluster
	o := defaults.Options{Library: library, Partitions: int32(len(c.brokers())), ConsumerProtocol: t.schedule.consumerProtocol}
	o.NoRebootstrap = t.schedule.sickensAllBrokers()
	if c.security != nil {
		o.TrustStore, o.KeyStore = c.security.trustStore(), c.security.workloadKeyStore
	}
	if o.Log, err = t.createLog(library.Name); err != nil {
		return w, err
	}
	w.requestTimeout = library.RequestTimeout
	w.clients, err = defaults.Start(ctx, c.bootstrap(), c, o)
	return w, err
}

// createLog creates a file in the job's directory. It stays open until the process exits.
func (t *trial) createLog(name string) (*os.File, error) {
	return os.OpenFile(filepath.Join(t.job.Dir, name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
}
