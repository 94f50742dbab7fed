package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/cluster"
	"millrace/broker/feature/mirror"
	"millrace/broker/feature/mirror/leader"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/net/server"
)

// mirrorFeature connects mirrors to the node. A mirror copies topics and groups from another cluster, its source.
//
// The type implements the feature interface (features.go), whose methods the node calls as it starts and stops. Broker.seams
// holds the hooks that features install in the core, and Broker.offers the functions that features provide to each other.
type mirrorFeature struct {
	noSteps // empty implementations of the methods that mirrors do not need
	b       *Broker
	service *mirror.Service // nil until connect
}

func (*mirrorFeature) configs() config.Extension { return mirrors.Configs() }

// declare adds the controller's rules for mirrors, and the handler with which the active controller commits their changes.
func (f *mirrorFeature) declare(d *declarations) {
	mirror.AddRules(&d.rules)
	// A change can truncate a log that has records in the remote store. d.discardRemote, which the tiered storage feature
	// provides, then discards those records.
	d.changes[mirror.Operation] = cluster.HandleChange(func(ctx context.Context, c link.Change) (any, error) {
		return mirror.Commit(ctx, f.b.controller, c, d.discardRemote)
	})
}

// open installs the hooks. It runs before any partition is open.
func (f *mirrorFeature) open(Options) error {
	// A mirrored topic takes its records and its log start offset only from its source.
	f.b.seams.logPolicies = append(f.b.seams.logPolicies, mirror.LogPolicy)
	// In a failback, a topic that was mirrored before goes back to copying from another cluster, and may lose its newest
	// records. The hook gives the transaction coordinator the time of a topic's last failback, so that the coordinator can find
	// the transactions that have lost records.
	f.b.seams.lastFailbackMs = func(topic string) int64 { return link.FailedBackMs(f.b.meta.Image(), topic) }
	// The schema registry asks for the end offset of the source cluster's schema topic. This is a closure and not a method
	// value, because f.service is nil until connect.
	f.b.offers.sourceSchemasEnd = func(ctx context.Context) (int64, error) { return f.service.SchemasEnd(ctx) }
	return nil
}

// connect creates the service, which needs the replicas and the group coordinator.
func (f *mirrorFeature) connect(Options) {
	b := f.b
	f.service = mirror.New(mirror.Options{
		Leaders: leader.Options{
			Image: b.meta.Image, Replicas: b.replicas, Change: mirror.Sender(b.client), Call: b.calls.Call,
			Forward: func(req kmsg.Request) kmsg.Response { return b.forwarder.Forward(server.Client{}, req) },
			Slots:   b.decompressionSlots, NowMs: b.clock.NowMs, Logger: b.log,
			AdmitDelayed: b.offers.admitDelayed, HasNoContent: b.offers.hasNoContent,
		},
		Memory:      source.NewMemory(b.memory.Mirrors, b.memory.Frame),
		HasRegistry: b.offers.hasRegistry,
		Coordinator: func(group string) (int32, bool) {
			node, found := b.groups.Find(group, b.config.Cluster.InterBrokerListener)
			return node.ID, found
		},
		MayDescribe: b.mayDescribeTopic,
	})
}

// calls returns the requests that mirrors add to the Kafka protocol.
func (*mirrorFeature) calls() []extension.Kind {
	return []extension.Kind{mirrors.StatusCall.Kind(), mirrors.CommandCall.Kind(), mirror.NodeCall.Kind()}
}

func (f *mirrorFeature) handlers() []extension.Handler { return f.service.Handlers() }
func (f *mirrorFeature) start()                        { f.service.Start() }
func (f *mirrorFeature) metrics() []metrics.Metric     { return f.service.Metrics() }
func (f *mirrorFeature) checkHealth(l *condition.List) { f.service.Check(l) }

func (f *mirrorFeature) stop() {
	if f.service != nil {
		f.service.Close()
	}
}
