package broker

import (
	"context"
	"errors"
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

// newFeatures returns the features of a node, in the order of their start. Each has its wiring in feature_NAME.go.
func newFeatures(b *Broker) []feature {
	return []feature{
		&schemaFeature{b: b},
		&tierFeature{b: b},
		&queueFeature{b: b},
		&mirrorFeature{b: b},
	}
}

// Configs returns the configs of the core and of all features. Options.Config must be loaded by this table.
func Configs() *config.Table { return configTable() }

var configTable = sync.OnceValue(func() *config.Table {
	var extensions []config.Extension
	for _, f := range newFeatures(new(Broker)) {
		extensions = append(extensions, f.configs())
	}
	return config.NewTable(extensions...)
})

// A feature connects one folder of feature/ to the node. It embeds noSteps, and implements the steps that it needs.
type feature interface {
	// configs is called before there is a node.
	configs() config.Extension
	// declare fills the seams that are needed before anything is open. It runs first, on every node, and does no I/O.
	declare()
	// ports returns the HTTP listeners that the config asks for. It may be called before any step.
	ports() []http.Port
	// calls declares the feature's requests, on every node. It must not use the Broker.
	calls() []extension.Kind
	// check takes part in Check, which calls none of the later steps.
	check(context.Context, *preflight.Report)

	// The remaining steps run only on a node with the broker role, in this order.

	// open fills the feature's part of b.seams. The metadata is up to date, but no partition is open.
	open(Options) error
	// connect creates what needs the replicas, the coordinators or another feature. No request has arrived yet.
	connect()
	// handlers returns one handler for each of the calls.
	handlers() []extension.Handler
	// start begins the background work. The broker leads its partitions and knows the cluster's time.
	start()
	metrics() []metrics.Metric
	// checkHealth must not wait for a disk or for another node.
	checkHealth(*condition.List)
	// stop precedes the end of the coordinators and the listeners, and close follows it. Both also run after a failed start.
	stop()
	close()
}

type noSteps struct{}

func (noSteps) configs() config.Extension                { return config.Extension{} }
func (noSteps) declare()                                 {}
func (noSteps) ports() []http.Port                       { return nil }
func (noSteps) check(context.Context, *preflight.Report) {}
func (noSteps) open(Options) error                       { return nil }
func (noSteps) connect()                                 {}
func (noSteps) calls() []extension.Kind                  { return nil }
func (noSteps) handlers() []extension.Handler            { return nil }
func (noSteps) start()                                   {}
func (noSteps) metrics() []metrics.Metric                { return nil }
func (noSteps) checkHealth(*condition.List)              {}
func (noSteps) stop()                                    {}
func (noSteps) close()                                   {}

// seams holds what the features give to the core. Each type is declared by the package that calls it.
type seams struct {
	// Check an append.
	appendChecks []data.AppendCheck
	rewrittenMs  func(topic string) int64 // see txn.Options

	// Filter a read.
	fetchFilter         data.Filter
	shareFilter         share.Filter
	renamedInDeadLetter func(key, value []byte) bool

	// Read below the local start.
	remoteLog replica.RemoteLog

	// Hold back a deletion.
	logPolicies      []replica.LogPolicy
	sideFilePrefixes []string                     // set in declare; see logdirs.Dirs.Open
	holdsTombstones  func() bool                  // see logdirs.Dirs.StartCleaner
	progressStored   func(*replication.Partition) // see share.Options.Stored
	raiseHold        func(ctx context.Context, p *replication.Partition, offset int64) error

	// Extend the controller.
	rules   controller.Rules
	changes map[uint8]cluster.ChangeHandler

	// Answer a request; see also the steps calls and handlers.
	configRights  []access.ConfigRule // set in declare
	countLag      func(context.Context, []counts.Question) []counts.Answer
	countShareLag func([]sharestate.Key) []int64
}

// offers holds what the features give to each other, in types that belong to none of them. A feature sets its fields in open.
// Until then, and without that feature, a field has the default of newOffers.
type offers struct {
	// admitDelayed returns an error if a topic may get no more copies of delayed records.
	admitDelayed func(topic string) error

	// deletionPaused and acknowledgedHeld report that a backup in progress needs records which a queue would delete.
	deletionPaused   func(*replication.Partition) bool
	acknowledgedHeld func() bool
	// remoteTimeMs bounds the time of the first record from an offset on that only the remote log has. It is 0 or less if unknown.
	remoteTimeMs func(p *replication.Partition, offset int64) int64

	// decoders turn the keys and values that have a schema ID into JSON. The default is nil.
	decoders framing.Decoders

	// discardRemote gives up what the remote store has of a partition whose log is cut at from. It is set in declare.
	discardRemote func(im *meta.Image, topic meta.ID, index int32, from int64) (changes []meta.Change, served bool)

	// filterFields returns the fields of keys and values that a filter names.
	filterFields func(filter string) []filterField
	// hasNoContent reports whether a broker has appended a record only for its own use.
	hasNoContent func(batch.Batch, *batch.Record) bool

	// hasRegistry reports whether a broker of the cluster serves schemas.
	hasRegistry func() bool

	// sourceSchemasEnd returns the end offset of the schemas in the cluster from which this one copies them.
	sourceSchemasEnd func(context.Context) (int64, error)
}

type filterField = interface {
	InKey() bool
	Names() []string
	String() string
}

func newOffers() offers {
	return offers{
		admitDelayed:     func(string) error { return nil },
		deletionPaused:   func(*replication.Partition) bool { return false },
		acknowledgedHeld: func() bool { return false },
		remoteTimeMs:     func(*replication.Partition, int64) int64 { return 0 },
		discardRemote:    func(*meta.Image, meta.ID, int32, int64) ([]meta.Change, bool) { return nil, false },
		filterFields:     func(string) []filterField { return nil },
		hasNoContent:     func(batch.Batch, *batch.Record) bool { return false },
		hasRegistry:      func() bool { return false },
		sourceSchemasEnd: func(context.Context) (int64, error) { return 0, errors.ErrUnsupported },
	}
}
