package broker

import (
	"context"
	"errors"
	"net"
	"sync"

	"millrace/broker/api/data"
	"millrace/broker/api/share"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/broker/base/extension/counts"
	"millrace/broker/base/framing"
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/base/preflight"
	"millrace/broker/cluster"
	"millrace/broker/cluster/controller"
	"millrace/broker/http"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/broker/security/access"
	"millrace/replication"
	"millrace/segment/batch"
)

// Features are the optional parts of the server, each in a folder of feature/:
//   - Schemas: a schema registry, and the validation of produced records.
//   - Tiered storage: keeps records in a remote store, and makes backups.
//   - Queues: topics that delete the records that their consumers have finished, and can delay messages.
//   - Mirrors: copy topics from another cluster.
//   - The self-test.
//
// The core does not import those folders. Only the wiring files feature_NAME.go do, and each implements the interface feature.
// There are three ways in which a feature connects to the rest of the node:
//   - declarations: the rules that the controller, the authorizer and the log dirs need early in the start.
//   - seams: hooks that the core calls, for example to check an append or to filter a read.
//   - offers: functions that one feature provides to another.

// newFeatures returns the features of a node, in the order of their start. Each has its wiring in feature_NAME.go.
// b may be nil if the caller needs only feature.configs or feature.calls, which do not use the Broker.
func newFeatures(b *Broker) []feature {
	return []feature{
		&schemaFeature{b: b},
		&tierFeature{b: b},
		&queueFeature{b: b},
		&mirrorFeature{b: b},
		&selfTestFeature{b: b},
	}
}

// Configs returns the configs of the core and of all features. Options.Config must be loaded by this table.
func Configs() *config.Table { return configTable() }

var configTable = sync.OnceValue(func() *config.Table {
	var extensions []config.Extension
	for _, f := range newFeatures(nil) {
		extensions = append(extensions, f.configs())
	}
	return config.NewTable(extensions...)
})

// A feature connects one folder of feature/ to the node. Its methods are called steps. A feature embeds noSteps, and
// overrides the steps that it needs.
type feature interface {
	// configs returns the feature's configs. There is no node yet, so it must not use the Broker.
	configs() config.Extension
	// declare adds the feature's rules. It runs on every node, several times, and must change nothing but its argument.
	declare(*declarations)
	// ports returns the HTTP listeners that the config asks for. It may be called before any step.
	ports() []http.Port
	// calls declares the requests that the feature adds to the Kafka protocol. It runs on every node, and must not use the
	// Broker.
	calls() []extension.Kind
	// check adds the feature's findings to the report of the function Check. Check calls none of the steps below.
	check(context.Context, *preflight.Report)

	// The remaining steps run only on a node with the broker role. Those from open to start run once, in this order.

	// open fills the feature's part of b.seams. The metadata is up to date, but no partition is open.
	open(Options) error
	// connect creates what needs the replicas, the coordinators or another feature. No request has arrived yet.
	connect(Options)
	// handlers returns one handler for each of the calls.
	handlers() []extension.Handler
	// start begins the background work. The broker leads its partitions and knows the cluster's time.
	start()
	// metrics and checkHealth are called after start, on any goroutine.
	metrics() []metrics.Metric
	// checkHealth must not wait for a disk or for another node.
	checkHealth(*condition.List)
	// stop runs before the coordinators and the listeners are closed, and close runs afterwards. Both also run after a
	// failed start, so they must allow for steps that have not run.
	stop()
	close()
}

// noSteps implements every step of a feature by doing nothing.
type noSteps struct{}

func (noSteps) configs() config.Extension                { return config.Extension{} }
func (noSteps) declare(*declarations)                    {}
func (noSteps) ports() []http.Port                       { return nil }
func (noSteps) check(context.Context, *preflight.Report) {}
func (noSteps) open(Options) error                       { return nil }
func (noSteps) connect(Options)                          {}
func (noSteps) calls() []extension.Kind                  { return nil }
func (noSteps) handlers() []extension.Handler            { return nil }
func (noSteps) start()                                   {}
func (noSteps) metrics() []metrics.Metric                { return nil }
func (noSteps) checkHealth(*condition.List)              {}
func (noSteps) stop()                                    {}
func (noSteps) close()                                   {}

// declarations holds what the core needs from the features before the step open.
type declarations struct {
	rules            controller.Rules                // what the controller applies to changes of the metadata
	changes          map[uint8]cluster.ChangeHandler // commit the features' own metadata changes; keyed by operation
	configRights     []access.ConfigRule             // further rights that a client needs to set a feature's configs
	sideFilePrefixes []string                        // name prefixes of the files that features keep beside a log

	// discardRemote is set by tiered storage, and called by mirrors when they truncate a log at truncateAt. If the remote
	// store has records at or above that offset, it returns the metadata changes that discard the partition's records in
	// the store. readFromStore reports that consumers were reading from the store, and not only from the local log. The local
	// log may then lack some of the discarded records.
	discardRemote func(im *meta.Image, topic meta.ID, index int32, truncateAt int64) (changes []meta.Change, readFromStore bool)
}

// declared collects the declarations. The Broker does not keep them, so that no later step can add one that would be ignored.
func (b *Broker) declared() declarations {
	d := declarations{
		changes:       map[uint8]cluster.ChangeHandler{},
		discardRemote: func(*meta.Image, meta.ID, int32, int64) ([]meta.Change, bool) { return nil, false },
	}
	for _, f := range b.features {
		f.declare(&d)
	}
	return d
}

// seams holds the hooks that the features install in the step open, and that the core calls. The fields are grouped by the
// features that set them. The package that calls a hook declares its type.
type seams struct {
	// Set by schema validation and queues.
	appendChecks []data.AppendCheck // may refuse an append

	// Set by queues, mirrors and tiered storage.
	logPolicies []replica.LogPolicy // delay or prevent the deletion of records

	// Set by queues.

	// The log of a queue has records that clients must not see, such as delayed messages that are not due. fetchFilter hides
	// them from consumers, and shareFilter from share groups.
	fetchFilter data.Filter
	shareFilter share.Filter
	// A dead letter is the copy of a record that a share group has given up on. A header of the original could delay or expire
	// that copy too. renamesDeadLetterHeader reports whether the copy must have a header under another name.
	renamesDeadLetterHeader func(key, value []byte) bool
	// progressStored is called when a share group's progress has been stored, because the queue may then delete more records.
	progressStored func(*replication.Partition)
	// A partition's hold is an offset at or above which no record is deleted. It protects the delayed messages that are still
	// waiting. DeleteRecords calls raiseHold to move the hold as far towards offset as is possible without losing such a message.
	raiseHold func(ctx context.Context, p *replication.Partition, offset int64) error
	// Because of the hidden records, lag is not a difference of offsets. countLag and countShareLag ask the partition leaders to
	// count it, for consumer groups and for share groups.
	countLag      func(context.Context, []counts.Question) []counts.Answer
	countShareLag func([]sharestate.Key) []int64

	// Set by tiered storage, which includes backups.
	remoteLog replica.RemoteLog // reads below the start of the local log
	// holdsTombstones reports whether a backup is in progress. A backup reads the logs as a new replica does, so compaction
	// must keep all tombstones meanwhile.
	holdsTombstones func() bool

	// Set by the self-test.
	serveTestLink func(net.Conn) // serves a connection of another broker's network test

	// Set by mirrors. In a failback, a topic goes back to copying from another cluster, and may lose its newest records.
	// lastFailbackMs returns the time of a topic's last failback, or 0. The transaction coordinator uses it to find the
	// transactions whose records the failback has removed.
	lastFailbackMs func(topic string) int64
}

// offers holds what the features give to each other, in types that belong to none of them. A feature sets its fields in open.
// The others read them from connect on, so the order of the features does not matter. Without its feature, a field
// has the default of newOffers.
type offers struct {
	// admitDelayed returns an error if a mirror may copy no more delayed messages into a topic, because the index of the topic's
	// waiting messages has used up its share of the memory. The queue feature sets it.
	admitDelayed func(topic string) error

	// Tiered storage sets the next three fields, and queues call them.

	// deletionPaused reports whether a backup in progress needs the partition's hold (see seams.raiseHold) to stay where it is.
	deletionPaused func(*replication.Partition) bool
	// backupHoldsQueues reports whether a backup in progress needs all queues to keep the records that are finished. A message
	// that moves from one partition to another might otherwise be in neither when the backup reads them.
	backupHoldsQueues func() bool
	// remoteTimeMs returns a bound on the time of the first record at or after offset, if only tiered storage has that record.
	// It returns 0 or less if the time is unknown. Queues use it for the age of their backlog.
	remoteTimeMs func(p *replication.Partition, offset int64) int64

	// decoders turn the keys and values that have a schema ID into JSON, so that queues can filter records by their fields. The
	// schema feature sets them. The default is nil.
	decoders framing.Decoders

	// hasNoContent reports whether a record holds no message, and only cancels or purges delayed ones. The queue feature sets it,
	// and mirrors call it, so that they do not save such a record when they cut off the end of a log.
	hasNoContent func(batch.Batch, *batch.Record) bool

	// hasRegistry reports whether a broker of the cluster serves schemas. The schema feature sets it. Mirrors call it to
	// warn if they would copy records without their schemas.
	hasRegistry func() bool

	// sourceSchemasEnd returns the end offset of the schemas in the source cluster, if this cluster mirrors its schemas. The
	// mirror feature sets it. It tells the schema registry how far its own copy must get to be complete.
	sourceSchemasEnd func(context.Context) (int64, error)
}

func newOffers() offers {
	return offers{
		admitDelayed:      func(string) error { return nil },
		deletionPaused:    func(*replication.Partition) bool { return false },
		backupHoldsQueues: func() bool { return false },
		remoteTimeMs:      func(*replication.Partition, int64) int64 { return 0 },
		hasNoContent:      func(batch.Batch, *batch.Record) bool { return false },
		hasRegistry:       func() bool { return false },
		sourceSchemasEnd:  func(context.Context) (int64, error) { return 0, errors.ErrUnsupported },
	}
}
