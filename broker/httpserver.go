package broker

import (
	"crypto/rand"
	"errors"
	"net"
	nethttp "net/http"
	"net/netip"
	"strconv"
	"syscall"

	httpapi "millrace/broker/api"
	"millrace/broker/config"
	"millrace/broker/console"
	"millrace/broker/console/ui"
	"millrace/broker/http"
)

// serveHTTP starts the HTTP server, if an address is configured.
func (b *Broker) serveHTTP(version string) error {
	if b.config.HTTPAddr == "" {
		return nil
	}
	secure, err := b.httpTLS()
	if err != nil {
		return err
	}
	o := http.Options{
		TLS:        secure,
		Addr:       b.config.HTTPAddr,
		Remote:     !b.config.HTTPLoopback(), // package config has already warned about a remote address
		Metrics:    append(b.metrics(version), b.gatewayMetrics()...),
		Partitions: b.partitionMetrics(),
		Live:       b.live,
		Ready:      b.ready, // the port is only opened once the broker serves requests
		Logger:     b.log,
		Node:       b.identity(version),
		RecentLog:  b.recentLog.Lines,

		Gateway:        b.gateway,
		RequiresLogin:  b.config.HTTPRequiresLogin(),
		Logins:         b.httpLogins(),
		MayAdminister:  b.mayAdminister,
		KnownHost:      b.knowsHTTPHost,
		MaxConnections: httpConnections(),
		WriteLogin:     writeLogin,
	}
	if b.config.HTTPAdmitsVisitors() {
		o.VisitorPassword, o.VisitorRefused = rand.Text(), b.reportRefusedVisitor
	}
	if b.config.HTTPServesAPI() {
		o.API = func() nethttp.Handler { return httpapi.New(httpapi.Options{Logger: b.log}) }
	}
	if b.config.HTTPServesConsole() {
		o.Console = func() nethttp.Handler { return b.newConsole(version) }
	}
	s, err := http.Start(o)
	if errors.Is(err, syscall.EADDRINUSE) && !b.meta.Alone() && b.config.HTTPAddrIsDefault() {
		// Kafka's properties have no such port, so those of two nodes on one machine would otherwise not work together.
		b.log.Warn("running without the console, metrics and health checks, because the default port is in use; set http.listen", "address", b.config.HTTPAddr)
		return nil
	}
	if err != nil {
		return err
	}
	b.http = s
	return nil
}

func (b *Broker) newConsole(version string) nethttp.Handler {
	return console.New(console.Options{Logger: b.log, Version: version, NodeID: b.config.NodeID, ClusterID: b.clusterID})
}

func writeLogin(w nethttp.ResponseWriter, r *nethttp.Request, status int, page http.LoginPage) {
	ui.WriteLogin(w, r, status, ui.Login{Next: page.Next, User: page.User, Error: page.Error, Visitor: page.Visitor})
}

func (b *Broker) gatewayMetrics() []http.Metric {
	return []http.Metric{
		http.Value("http_gateway_clients", "Pairs of a principal and an address for whose HTTP requests a Kafka client is kept.", http.Gauge, b.gateway.PooledClients),
		http.Value("http_gateway_connections", "Kafka connections for the HTTP requests to this node and to others.", http.Gauge, b.gatewayBudget.Open),
	}
}

// consoleURL returns where a browser finds the console, or "".
func (b *Broker) consoleURL() string {
	if b.http == nil || !b.config.HTTPServesConsole() {
		return ""
	}
	bound, _ := netip.ParseAddrPort(b.http.Addr())
	host, scheme := bound.Addr().String(), "http"
	if bound.Addr().IsUnspecified() {
		host = "127.0.0.1"
	}
	if b.config.HTTPUsesTLS() {
		scheme = "https"
		if c := b.tls.of(config.HTTPListener).Certificate(); c.VerifyHostname(host) != nil && len(c.DNSNames) > 0 && !bound.Addr().IsLoopback() {
			host = c.DNSNames[0]
		}
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(int(bound.Port()))) + "/"
}
