package broker

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/registry"
	"millrace/broker/http"
	"millrace/replication"
)

// schemaFeature wires the schema registry and validation.
type schemaFeature struct {
	noSteps
	b       *Broker
	service *registry.Service
}

func (f *schemaFeature) open(o Options) (err error) {
	b := f.b
	c := b.config.Registry()
	if c.Listener != "" && c.URL != "" {
		return errors.New("set either " + config.RegistryListener + " or " + config.RegistryURL + ", not both")
	}
	f.service, err = registry.New(registry.Options{
		Config: c, ClusterID: b.clusterID, Version: o.Version, MaxBytes: b.memory.Schemas, Image: b.meta.Image,
		Replica:      func(topic string, index int32) *replication.Partition { return b.replicas.Partition(topic, index) },
		Call:         func(to int32, req kmsg.Request, done func(kmsg.Response, error)) { b.registryCalls.Call(to, req, done) },
		SourceEnd:    func(ctx context.Context) (int64, error) { return b.offers.sourceSchemasEnd(ctx) },
		AwaitCurrent: b.client.AwaitCurrent, CreateTopic: b.forwarder.EnsureInternal,
		Authorizer: b.authorizer, Audit: b.audit, NowMs: b.clock.NowMs, Logger: b.log,
	})
	if err != nil {
		return err
	}
	b.seams.registry = f.service

	b.offers.decoders = schema.Decoders{Source: f.service.Source()}

	b.seams.requests[extension.RegistryResourceType] = f.service.AnswerClient
	b.seams.requests[extension.RegistryNodeResourceType] = f.service.AnswerNode
	return nil
}

func (f *schemaFeature) metrics() []metrics.Metric     { return f.service.Metrics() }
func (f *schemaFeature) checkHealth(l *condition.List) { f.service.Check(l) }

// serveRegistry starts the registry's listener, if there is one, with the security of the HTTP server's options.
func (b *Broker) serveRegistry(o http.Options) (err error) {
	if c := b.config.Registry(); c.Listener != "" {
		go b.seams.registry.Watch(b.running)
		o.Addr, o.Remote, o.Registry = c.Listener, !c.Loopback(), b.seams.registry
		b.registryHTTP, err = http.Start(o)
	}
	return err
}

// registryURL returns the address of the registry's listener, or "". One on all interfaces gets the host that Kafka clients are told.
func (b *Broker) registryURL() string {
	if b.registryHTTP == nil {
		return ""
	}
	scheme := "http://"
	if b.tls.Of(config.HTTPListener) != nil {
		scheme = "https://"
	}
	bound, _ := netip.ParseAddrPort(b.registryHTTP.Addr())
	host, _, _ := net.SplitHostPort(b.config.Registry().Listener)
	if bound.Addr().IsUnspecified() {
		for _, l := range b.httpRouter.ClientListeners() {
			if advertised, _, err := net.SplitHostPort(l.Addresses[b.config.NodeID]); err == nil {
				host = advertised
				break
			}
		}
	}
	return scheme + net.JoinHostPort(host, strconv.Itoa(int(bound.Port())))
}
