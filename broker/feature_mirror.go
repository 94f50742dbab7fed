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

// mirrorFeature wires mirrors, which copy topics and groups from other clusters.
type mirrorFeature struct {
	noSteps
	b       *Broker
	service *mirror.Service
}

func (*mirrorFeature) configs() config.Extension { return mirrors.Configs() }

func (f *mirrorFeature) declare(d *declarations) {
	mirror.AddRules(&d.rules)
	d.changes[mirror.Operation] = cluster.HandleChange(func(ctx context.Context, c link.Change) (any, error) {
		return mirror.Commit(ctx, f.b.controller, c, d.discardRemote)
	})
}

func (f *mirrorFeature) open(Options) error {
	f.b.seams.logPolicies = append(f.b.seams.logPolicies, mirror.LogPolicy)
	f.b.seams.rewrittenMs = func(topic string) int64 { return link.FailedBackMs(f.b.meta.Image(), topic) }
	f.b.offers.sourceSchemasEnd = func(ctx context.Context) (int64, error) { return f.service.SchemasEnd(ctx) }
	return nil
}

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
