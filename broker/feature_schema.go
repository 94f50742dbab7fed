package broker

import (
	"context"
	"errors"
	nethttp "net/http"

	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/schema/registry"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/feature/schema/validate"
	"millrace/broker/http"
	"millrace/net/peer"
	"millrace/replication"
)

// schemaFeature wires the schema registry and the validation of produced records against their schemas. Its methods are the
// steps of the interface feature (features.go), which the node calls as it starts and stops.
//
// A feature connects to the rest of the broker through two fields of Broker: seams holds the hooks that features install in
// the core, and offers holds the functions that features provide to each other.
type schemaFeature struct {
	noSteps // empty implementations of the steps that this feature does not need
	b       *Broker
	service *registry.Service
}

func (*schemaFeature) configs() config.Extension { return schemaconfig.Extension() }

// ports returns the port of the registry's REST API, if one is configured.
func (f *schemaFeature) ports() []http.Port {
	c := schemaconfig.RegistryOf(f.b.config)
	if c.Listener == "" {
		return nil
	}
	return []http.Port{{
		Name: schemas.Port, Description: "the schema registry", Key: schemaconfig.RegistryListener,
		Addr: c.Listener, Remote: !config.IsLoopback(c.Listener), MaxBodyBytes: schemas.MaxBodyBytes, WriteError: registry.WriteError,
		Open: func() nethttp.Handler {
			// Watch parses the schemas that another registry has written, to find those that cannot be used.
			go f.service.Watch(f.b.running)
			return f.service
		},
	}}
}

func (*schemaFeature) declare(d *declarations) { registry.AddRules(&d.rules) }

// open creates the registry and installs the validation. It runs before any partition is open.
func (f *schemaFeature) open(o Options) (err error) {
	b := f.b
	c := schemaconfig.RegistryOf(b.config)
	if c.Listener != "" && c.URL != "" {
		return errors.New("set either " + schemaconfig.RegistryListener + " or " + schemaconfig.RegistryURL + ", not both")
	}
	// The calls between brokers travel on channels, each with a window that limits the bytes in flight. The registry gets a
	// channel of its own, because a client can make its calls large and slow. On the common channel, such a call would fill
	// the window and hold up all other calls.
	//
	// A nil window selects the largest window, which exceeds the registry's own limit on the size of its requests.
	calls := b.addCallChannel(peer.RegistryCall, nil /* window */)
	// Replica and SourceEnd are closures because b.replicas and b.offers.sourceSchemasEnd are set after this step. SourceEnd is for
	// a registry whose schemas are mirrored from another cluster: it returns their end offset in that cluster.
	f.service, err = registry.New(registry.Options{
		Config: c, ClusterID: b.clusterID, Version: o.Version, MaxBytes: b.memory.Schemas, Image: b.meta.Image,
		Replica:      func(topic string, index int32) *replication.Partition { return b.replicas.Partition(topic, index) },
		Call:         calls.Call,
		SourceEnd:    func(ctx context.Context) (int64, error) { return b.offers.sourceSchemasEnd(ctx) },
		AwaitCurrent: b.client.AwaitCurrent, CreateTopic: b.forwarder.EnsureInternal,
		Authorizer: b.authorizer, Audit: b.audit, NowMs: b.clock.NowMs, Logger: b.log,
	})
	if err != nil {
		return err
	}

	// Let the other features look up schemas, and have produced records validated before they are appended.
	b.offers.decoders = f.service.Source()
	b.offers.hasRegistry = func() bool { return registry.IsServed(b.meta.Image()) }
	b.seams.appendChecks = append(b.seams.appendChecks, validate.AppendCheck(f.service.Source(), b.offers.hasRegistry))

	return nil
}

func (*schemaFeature) calls() []extension.Kind {
	return []extension.Kind{schemas.Call.Kind(), registry.NodeCall.Kind()}
}

func (f *schemaFeature) handlers() []extension.Handler { return f.service.Handlers() }
func (f *schemaFeature) metrics() []metrics.Metric     { return f.service.Metrics() }
func (f *schemaFeature) checkHealth(l *condition.List) { f.service.Check(l) }
