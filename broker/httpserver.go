package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"log/slog"
	nethttp "net/http"
	"runtime"
	"syscall"
	"time"

	"millrace/broker/api/admin"
	"millrace/broker/base/config"
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/http"
	"millrace/broker/http/gateway"
	"millrace/broker/http/login"
	"millrace/broker/http/oidc"
	"millrace/broker/http/proxy"
	"millrace/broker/security"
	"millrace/net/server"
)

// The HTTP port opens in two stages. Early in startup, openHTTP serves only the health checks and the progress of the
// startup. At the end, serveHTTP adds the metrics, the API and the console. It also opens the features' ports: a feature,
// such as the schema registry, may listen on HTTP ports of its own.
//
// The API and the console reach the cluster through the gateway (package http/gateway). It gives a handler Kafka
// connections that act as the HTTP caller, so that ACLs, quotas and the audit log apply as to any client.
//
// This file also has the checks behind the health endpoints, and the listener on which this node serves the gateways.

// Web holds the constructors of the two applications on the HTTP port: the API and the web console. They reach the cluster
// only as Kafka clients, so they are implemented outside the broker, in tools/web. Without them the port serves metrics,
// health checks and profiles.
type Web struct {
	API, Console func(WebNode) nethttp.Handler
	// NewClients creates the pool of Kafka clients for the HTTP callers. It is required if API or Console is set.
	NewClients func() gateway.Clients
	// WriteLogin writes the login page. It is required if Console is set.
	WriteLogin func(w nethttp.ResponseWriter, r *nethttp.Request, status int, page login.Page)
}

// WebNode is what an application knows about its node.
type WebNode struct {
	Logger  *slog.Logger
	Version string
	ID      int32
}

// openHTTP opens the HTTP port for the health checks and the progress of the startup. It returns the TLS config of that port and
// of the features' ports.
func (b *Broker) openHTTP() (tlsConfig *tls.Config, err error) {
	if !b.servesHTTP() {
		return nil, nil
	}
	tlsConfig, err = b.tls.AddHTTP(b.config)
	if err != nil || b.config.HTTPAddr == "" { // without an address, only the features have ports
		return tlsConfig, err
	}
	b.http, err = http.Start(http.Options{
		Addr: b.config.HTTPAddr, Remote: !b.config.HTTPLoopback(), TLS: tlsConfig, MaxConnections: maxHTTPConnections(), Logger: b.log,
		RequiresLogin: b.config.HTTPRequiresLogin(), Starting: b.startup.Describe, Proxy: b.httpProxy(),
		Logins: login.Options{Report: b.logins.ReportHTTP},
	})
	if errors.Is(err, syscall.EADDRINUSE) {
		// Do not fail yet: b.http stays nil, and serveHTTP tries again. The address may be in use because another process
		// already runs this node. A step before serveHTTP then fails with a clearer message.
		return tlsConfig, nil
	}
	return tlsConfig, err
}

// serveHTTP serves all paths of the HTTP port and starts the features' ports, if their addresses are configured.
func (b *Broker) serveHTTP(web Web, tlsConfig *tls.Config) error {
	if !b.servesHTTP() {
		return nil
	}
	// callers authenticates and authorizes the HTTP callers.
	callers := security.HTTP{Config: b.config, TLS: b.tls, Logins: b.logins, Authorizer: b.authorizer}
	callers.EnforcesACLs = func() bool { return b.meta.Image().EnforcesACLs() }
	// These options are common to the HTTP port and the features' ports.
	o := http.Options{
		TLS:            tlsConfig,
		Logger:         b.log,
		Gateway:        b.gateway,
		RequiresLogin:  b.config.HTTPRequiresLogin(),
		Logins:         b.httpLogins(callers),
		Proxy:          b.httpProxy(),
		KnownHost:      callers.KnownHost,
		MaxConnections: maxHTTPConnections(),
	}
	if err := b.servePorts(o); err != nil {
		return err
	}
	if b.config.HTTPAddr == "" {
		return nil // without an address, only the features have ports
	}

	// The remaining options are for the HTTP port alone.
	o.Addr = b.config.HTTPAddr
	o.Remote = !b.config.HTTPLoopback() // other machines can reach the port
	o.Metrics = append(b.metrics(b.version), b.gatewayMetrics()...)
	o.Partitions = b.partitionMetrics()
	o.Live, o.Ready, o.InSync = b.dirs.Live, b.checkReady, b.checkInSync
	o.Node = b.identity()
	o.RecentLog = b.recentLog.Lines
	o.MayAdminister = func(id gateway.Identity) bool { return callers.MayAdminister(id.Client()) }
	o.WriteLogin = web.WriteLogin
	o.Logins.Cluster = &login.Cluster{
		Metadata: b.meta, Change: b.client.ChangeHTTPSession, Credential: callers.Credentials(oidc.Mechanism), Running: b.running, Logger: b.log,
	}
	provider, err := b.loginProvider()
	if err != nil {
		return err
	}
	o.Provider = provider
	// If a Kafka listener admits other machines without a login, callers on those machines ("visitors") may also use the
	// console and the API. The HTTP port is stricter than that listener, though: it asks visitors for a password, which
	// the node generates and shows to the operator.
	if b.config.HTTPAdmitsVisitors() {
		o.VisitorPassword = rand.Text()
	}
	node := WebNode{Logger: b.log, Version: b.version, ID: b.config.NodeID}
	if b.config.HTTPServesAPI() && web.API != nil {
		o.API = func() nethttp.Handler { return web.API(node) }
	}
	if b.config.HTTPServesConsole() && web.Console != nil {
		o.Console = func() nethttp.Handler { return web.Console(node) }
	}

	// Usually openHTTP has bound the port. If the address was in use then, try again now.
	if b.http != nil {
		b.http.Serve(o)
		return nil
	}
	s, err := http.Start(o)
	if errors.Is(err, syscall.EADDRINUSE) && !b.meta.Alone() && b.config.HTTPAddrIsDefault() {
		// A properties file from Kafka sets no HTTP port, so two nodes on one machine both get the default. The second node
		// must still start.
		b.log.Warn("running without the console, metrics and health checks, because the default port is in use; set http.listen", "address", b.config.HTTPAddr)
		return nil
	}
	if err != nil {
		return err
	}
	b.http = s
	return nil
}

// httpLogins returns how the HTTP servers check credentials.
func (b *Broker) httpLogins(callers security.HTTP) login.Options {
	check := func(ctx context.Context, secret login.Secret) (login.Login, error) {
		l, revoked, err := callers.LogIn(ctx, secret.User, secret.Password, secret.Token)
		if err != nil {
			return login.Login{}, err
		}
		return login.Login{Principal: l.Principal, Expires: l.Expires, Revoked: revoked}, nil
	}
	return login.Options{
		Check: check, TLS: b.tls.Of(config.HTTPListener),
		Report: b.logins.ReportHTTP, FailureDelay: b.logins.FailureDelay, SessionChanged: callers.AuditSession,
	}
}

// loginProvider returns the OpenID Connect provider, or nil if there is none.
func (b *Broker) loginProvider() (*oidc.Provider, error) {
	if !b.config.HTTPUsesOIDC() {
		return nil, nil
	}
	c := b.config.OIDC()
	c.Token.CheckUser = b.logins.RefuseNode // refuses the user names that are reserved for the cluster's nodes
	return oidc.New(oidc.Options{
		ClientID: c.ClientID, ClientSecret: c.ClientSecret, Scopes: c.Scopes, Token: c.Token, Logger: b.log,
		RedirectURL: b.config.HTTPPublicURL().String() + http.CallbackPath, Report: b.logins.ReportHTTP,
	})
}

func (b *Broker) httpProxy() proxy.Options {
	return proxy.Options{URL: b.config.HTTPPublicURL(), Trusted: b.config.HTTPTrustedProxies()}
}

// unreadyFor returns the conditions that make this node unready, as DescribeCluster would show them to an HTTP caller.
// VisibleReport blanks each message that the caller may not see. unreadyFor replaces it with the kind of the condition.
func (b *Broker) unreadyFor(caller gateway.Identity) condition.List {
	l := admin.VisibleReport(b.conditionReport, condition.Readiness, b.authorizer.Describable(caller.Client())).Conditions
	for i, c := range l {
		l[i].Message = cmp.Or(c.Message, "its condition is "+string(c.Kind))
	}
	return l
}

func (b *Broker) gatewayMetrics() []metrics.Metric {
	sessions := func() int64 { return b.meta.Image().HTTPSessionCount(time.Now().UnixMilli()) }
	return []metrics.Metric{
		metrics.Value("http_sessions", "Sessions of the console in the whole cluster.", metrics.Gauge, sessions),
		metrics.Value("http_gateway_clients", "Pairs of a principal and an address for whose HTTP requests a Kafka client is kept.", metrics.Gauge, b.gateway.PooledClients),
		metrics.Value("http_gateway_connections", "Kafka connections for the HTTP requests to this node and to others.", metrics.Gauge, b.httpRouter.Budget.Total),
	}
}

// Gateway returns the source of the Kafka connections that act as the node's HTTP callers.
func (b *Broker) Gateway() *gateway.Gateway { return b.gateway }

// listenForGateways prepares a second Kafka server, for the connections that the gateway of any node opens to this broker.
// o holds the options of the main Kafka server. The second server shares the main server's handler, but has its own event
// loops and memory limits, so that HTTP traffic cannot use up those of Kafka clients. It advertises the address of interBroker.
func (b *Broker) listenForGateways(o server.Options, interBroker *server.Listener) {
	b.httpRouter.Listener.Store(gateway.NewListener(server.Options{
		Handler: o.Handler, Logger: o.Logger, MemoryPressure: o.MemoryPressure,
		Loops:           max(runtime.GOMAXPROCS(0)/4, 1),
		MaxFrameBytes:   min(o.MaxFrameBytes, int(b.memory.Gateway)),
		MaxProduceBytes: o.MaxProduceBytes,
		MaxControlBytes: o.MaxControlBytes,
		MaxConnRequests: o.MaxConnRequests,
		MaxInputBytes:   min(o.MaxInputBytes, b.memory.Gateway),
		MaxOutputBytes:  min(o.MaxOutputBytes, b.memory.Gateway),
	}, &server.Listener{Name: config.HTTPListener, AdvertisedHost: interBroker.AdvertisedHost, AdvertisedPort: interBroker.AdvertisedPort}))
}
