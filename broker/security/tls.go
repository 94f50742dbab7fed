package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/base/preflight"
	"millrace/net/tlsconf"
	"millrace/net/wait"
)

// tlsReloadInterval is how often key stores and trust stores are compared with their files. Polling works for every
// way of replacing a file, including the symbolic links that Kubernetes swaps.
const tlsReloadInterval = time.Second

// TLS holds the TLS material of a node's listeners, and reloads it while the node runs.
type TLS struct {
	running context.Context
	log     *slog.Logger

	mu     sync.Mutex
	byName map[string]*listenerTLS // guarded by mu
}

type listenerTLS struct {
	*tlsconf.Context
	log     *slog.Logger
	reloads atomic.Int64
	failure atomic.Pointer[string] // why the files are not in use; nil if they are
}

// NewTLS returns a TLS without listeners. It watches their files until running ends.
func NewTLS(running context.Context, log *slog.Logger) *TLS {
	return &TLS{running: running, log: log, byName: map[string]*listenerTLS{}}
}

// AddListeners loads the material of the listeners that the node binds, and of the one at which it reaches controllers.
func (t *TLS) AddListeners(cfg *config.Broker) error {
	isBound := map[string]bool{}
	for _, name := range cfg.ControllerListenerNames() {
		isBound[name] = name == cfg.Cluster.ControllerListenerName
	}
	for _, l := range cfg.Listeners {
		isBound[l.Name] = true
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(isBound)) {
		if cfg.ProtocolOf(name).UsesTLS() {
			errs = append(errs, t.addListener(cfg, name, isBound[name]))
		}
	}
	return errors.Join(errs...)
}

// addListener also warns of a certificate that clients or other nodes will refuse. That is no error, because clients may
// skip the check of the name, and other nodes may have other trust stores. A private authority without any trust store
// is an error, because this node would refuse the others.
func (t *TLS) addListener(cfg *config.Broker, name string, bound bool) error {
	settings := cfg.OnListener(name).TLS()
	settings.ServesOnly = name != cfg.BrokersListenerName() && !slices.Contains(cfg.ControllerListenerNames(), name)
	if bound && !settings.HasCertificate() {
		return fmt.Errorf("listener %s uses TLS but has no certificate: set ssl.keystore.location", name)
	}
	c, err := t.add(name, settings)
	if err != nil || !bound {
		return err
	}
	if host := cfg.AdvertisedHost(name); host != "" && !c.Covers(host) {
		t.log.Warn("the certificate does not name the advertised host, so clients and nodes that check it cannot connect; "+
			"issue one with that subject alternative name, or change advertised.listeners", "listener", name, "host", host)
	}
	if settings.ServesOnly || cfg.Cluster.Standalone() {
		return nil
	}
	err = c.VerifyOwn()
	_, isUnknown := errors.AsType[x509.UnknownAuthorityError](err)
	_, hasNoRoots := errors.AsType[x509.SystemRootsError](err)
	mayBeAlone := cfg.Cluster.IsBroker && cfg.Cluster.ListsOnly(cfg.NodeID)
	if (isUnknown || hasNoRoots) && !settings.HasTrustStore() && !mayBeAlone {
		return fmt.Errorf("nodes connect to each other at listener %s, but there is no trust store, and the system does not know the "+
			"authority of the certificate; set ssl.truststore.location to a file with that authority", name)
	}
	if err != nil {
		t.log.Warn("other nodes with the same trust store will refuse this node's certificate; check ssl.truststore.location and the certificate's usages",
			"listener", name, "err", err)
	}
	return nil
}

// add loads the material of one listener and starts to watch its files.
func (t *TLS) add(name string, settings tlsconf.Settings) (*tlsconf.Context, error) {
	c, err := tlsconf.Load(settings)
	if err != nil {
		var errs []error
		for _, problem := range preflight.Split(err) {
			errs = append(errs, fmt.Errorf("listener %s: %w", name, problem))
		}
		return nil, errors.Join(errs...)
	}
	l := &listenerTLS{Context: c, log: t.log.With("listener", name)}
	l.WarnOfOmissions(l.log)
	t.mu.Lock()
	t.byName[strings.ToUpper(name)] = l
	t.mu.Unlock()
	go l.watch(t.running)
	return c, nil
}

// Of returns the context of a listener, or nil if the listener does not use TLS.
func (t *TLS) Of(name string) *tlsconf.Context {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.byName[strings.ToUpper(name)]; l != nil {
		return l.Context
	}
	return nil
}

func (l *listenerTLS) watch(running context.Context) {
	for range wait.Ticks(running.Done(), tlsReloadInterval) {
		l.reload()
	}
}

// reload logs a failure once, and again if the reason changes.
func (l *listenerTLS) reload() {
	changed, err := l.Reload()
	if err != nil {
		reason := err.Error()
		if last := l.failure.Swap(&reason); last == nil || *last != reason {
			l.log.Error("failed to reload TLS certificates; the previous ones remain in use", "err", err)
		}
		return
	}
	l.failure.Store(nil)
	if !changed {
		return
	}
	l.reloads.Add(1)
	l.WarnOfOmissions(l.log)
	attrs := []any{"authorities", len(l.Authorities())}
	if cert := l.Certificate(); cert != nil {
		attrs = append(attrs, "subject", cert.Subject.String(), "serial", cert.SerialNumber.Text(16), "expires", cert.NotAfter)
	}
	l.log.Info("reloaded TLS certificates", attrs...)
}

// Metrics returns the metrics of the certificates, by listener.
func (t *TLS) Metrics() []metrics.Metric {
	row := func(name, help string, kind metrics.Kind, read func(*listenerTLS) (value int64, ok bool)) metrics.Metric {
		return metrics.Metric{Name: "tls_" + name, Help: help, Kind: kind, Labels: []string{"listener"}, Read: func(emit func(float64, ...string)) {
			t.mu.Lock()
			defer t.mu.Unlock()
			for _, listener := range slices.Sorted(maps.Keys(t.byName)) {
				if value, ok := read(t.byName[listener]); ok {
					emit(float64(value), listener)
				}
			}
		}}
	}
	return []metrics.Metric{
		row("certificate_expiry_timestamp_seconds", "When the certificate in use expires.", metrics.Gauge,
			func(l *listenerTLS) (int64, bool) { return firstExpiry(l.Certificate()) }),
		row("authority_expiry_timestamp_seconds", "When the first certificate of the trust store expires.", metrics.Gauge,
			func(l *listenerTLS) (int64, bool) { return firstExpiry(l.Authorities()...) }),
		row("reloads_total", "Changes of the key store or the trust store that were put into use.", metrics.Counter,
			func(l *listenerTLS) (int64, bool) { return l.reloads.Load(), true }),
		row("reload_failing", "1 if the files of the key store or the trust store are unusable, so that older ones are in use.", metrics.Gauge,
			func(l *listenerTLS) (int64, bool) { return metrics.OneIf(l.failure.Load() != nil), true }),
	}
}

// firstExpiry returns the earliest expiry among certs, which may be nil, in Unix seconds.
func firstExpiry(certs ...*x509.Certificate) (seconds int64, ok bool) {
	for _, c := range certs {
		if c != nil && (!ok || c.NotAfter.Unix() < seconds) {
			seconds, ok = c.NotAfter.Unix(), true
		}
	}
	return seconds, ok
}

// certificateNotice is how long before its end a certificate causes a warning. The alert rules use the same time.
const certificateNotice = 14 * 24 * time.Hour

// Check adds the conditions of certificates that expire or cannot be reloaded.
func (t *TLS) Check(l *condition.List, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(t.byName)) {
		listener := t.byName[name]
		checkExpiry(l, now, condition.Problem, "the certificate of listener "+name, "run `millrace security renew`, or replace its file", listener.Certificate())
		// Clients may not use the authority that has expired.
		checkExpiry(l, now, condition.Warning, "an authority that listener "+name+" trusts", "replace it in the trust store", listener.Authorities()...)
		reason := listener.failure.Load()
		if reason != nil {
			l.Add(condition.New(condition.Warning, condition.CertificateReload, "listener %s cannot use its new certificate files (%s); correct them", name, *reason).About(name))
		}
	}
}

func checkExpiry(l *condition.List, now time.Time, onceExpired condition.Severity, what, advice string, certs ...*x509.Certificate) {
	seconds, ok := firstExpiry(certs...)
	switch end := time.Unix(seconds, 0).UTC(); {
	case !ok:
	case now.After(end):
		l.Add(condition.New(onceExpired, condition.CertificateExpiry, "%s expired on %s; %s", what, end.Format(time.DateOnly), advice).About(what))
	case end.Sub(now) < certificateNotice:
		l.Add(condition.New(condition.Warning, condition.CertificateExpiry, "%s expires on %s; %s", what, end.Format(time.DateOnly), advice).About(what))
	}
}

// AddHTTP loads the material of the HTTP server, and returns its configuration, or nil if it does not use TLS.
func (t *TLS) AddHTTP(cfg *config.Broker) (*tls.Config, error) {
	if !cfg.HTTPUsesTLS() {
		return nil, nil
	}
	settings := cfg.OnListener(config.HTTPListener).TLS()
	if !settings.HasCertificate() {
		return nil, errors.New("http.ssl.enable needs a certificate: set ssl.keystore.location")
	}
	settings.ServesOnly = true
	c, err := t.add(config.HTTPListener, settings)
	if err != nil {
		return nil, err
	}
	return c.Server(), nil
}
