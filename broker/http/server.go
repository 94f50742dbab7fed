package http

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"millrace/broker/base/metrics"
	"millrace/broker/http/gateway"
	"millrace/broker/http/limits"
	"millrace/broker/http/login"
	"millrace/broker/http/oidc"
	"millrace/broker/http/proxy"
	"millrace/net/fair"
	"millrace/net/tlsconf"
)

const (
	maxRequests   = 16 // concurrent requests for one of the paths outside the console and the API; further ones get 503
	maxHeader     = 16 << 10
	readTimeout   = 5 * time.Second
	writeTimeout  = 30 * time.Second
	drainTimeout  = 5 * time.Second // so that a slow client cannot use up the time of the shutdown
	idleTimeout   = 2 * time.Minute
	profileSec    = 30 // net/http/pprof's default profile duration
	maxProfileSec = 120
)

// Options configures a Server.
type Options struct {
	Addr string // HOST:PORT; port 0 lets the kernel choose
	// Remote means that other machines can reach Addr.
	Remote bool
	TLS    *tls.Config // nil: plaintext
	// MaxConnections bounds the open connections. One address may have a quarter of them. 0 means no limit.
	MaxConnections int
	Logins         login.Options
	Proxy          proxy.Options
	Provider       *oidc.Provider // nil: no single sign-on; otherwise Proxy.URL is required
	// MayAdminister decides whether a client on another machine may use /debug/. If it is nil, no such client may.
	MayAdminister func(gateway.Identity) bool
	Node          any           // served as JSON at /debug/node
	RecentLog     func() []byte // served at /debug/logs; may be nil

	Metrics []metrics.Metric
	// Partitions are the metrics with a series per partition. They have their own path because there can be many.
	Partitions []metrics.Metric
	Live       func() error // returns an error if the process cannot continue
	Ready      func() error // returns an error if clients are not fully served
	InSync     func() error // like Ready, and also while replicas catch up
	Logger     *slog.Logger
	// Starting, if not nil, says what the node waits for. Until Server.Serve, the server then answers only with that.
	Starting func(details bool) string

	// API and Console return the handlers of /v1/ and of all remaining paths. They are called at the first request. Nil
	// switches one off.
	API, Console func() http.Handler
	WriteLogin   func(w http.ResponseWriter, r *http.Request, status int, page login.Page)
	Gateway      *gateway.Gateway
	// RequiresLogin makes the API and the console serve any client with a login, instead of any client on this machine.
	RequiresLogin bool
	// VisitorPassword, if not empty, lets other machines log in as VisitorUser at a node without authentication, also
	// without TLS. They get the rights of an anonymous client. It replaces the checks of Logins.
	VisitorPassword string
	KnownHost       func(name string) bool // reports whether a DNS name is one of this node's; may be nil

	logins *login.Service
	port   *Port // if not nil, the server serves nothing else
}

// Server answers HTTP until Shutdown.
type Server struct {
	listener *boundedListener
	http     *http.Server
	router   atomic.Pointer[router]
	end      context.CancelFunc // cancels long requests, such as profiles
	done     chan struct{}
	password string // Options.VisitorPassword
}

// Start starts the server. The listener is open when Start returns.
func Start(o Options) (*Server, error) {
	l, err := net.Listen("tcp", o.Addr)
	if err != nil && o.port != nil {
		return nil, fmt.Errorf("failed to listen for %s (set by %s): %w", o.port.Description, o.port.Key, err)
	}
	if err != nil {
		return nil, fmt.Errorf("failed to listen for HTTP (set by http.listen or --http; \"off\" disables it): %w", err)
	}
	s := &Server{listener: newBoundedListener(l, cmp.Or(o.MaxConnections, math.MaxInt)), done: make(chan struct{})}
	if o.Starting != nil {
		s.router.Store(startingRouter(o))
	} else {
		s.Serve(o)
	}
	l = s.listener
	if o.TLS != nil {
		l = tls.NewListener(l, o.TLS)
	}
	ctx, end := context.WithCancel(context.Background())
	s.end, s.http = end, &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.router.Load().ServeHTTP(w, r) }),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext:       withConn,
		ConnState:         o.reportBadCertificate,
		ReadHeaderTimeout: readTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug),
	}
	go func() {
		defer close(s.done)
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			o.Logger.Error("HTTP server stopped unexpectedly", "err", err)
		}
	}()
	return s, nil
}

// Serve switches a server that was started with Options.Starting to all paths. Its address, TLS and connections stay.
func (s *Server) Serve(o Options) {
	o.Metrics = append(slices.Clip(o.Metrics),
		metrics.Value("http_connections", "Open connections to the HTTP port.", metrics.Gauge, s.listener.open),
		metrics.Value("http_dropped_connections_total", "HTTP connections that were closed because there were too many.", metrics.Counter, s.listener.dropped.Load))
	s.password = o.VisitorPassword
	s.router.Store(handler(o))
}

// Addr returns the server's address as HOST:PORT.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// ConsoleURL returns where a browser finds the console of the server at addr. secure is nil without TLS.
func ConsoleURL(addr string, secure *tlsconf.Context) string {
	bound, _ := netip.ParseAddrPort(addr)
	host, scheme := bound.Addr().String(), "http"
	if bound.Addr().IsUnspecified() {
		host = "127.0.0.1"
	}
	if secure != nil {
		scheme = "https"
		if c := secure.Certificate(); c.VerifyHostname(host) != nil && len(c.DNSNames) > 0 && !bound.Addr().IsLoopback() {
			host = c.DNSNames[0]
		}
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(int(bound.Port()))) + "/"
}

// Drain refuses further requests to the API and the console, and gives those in progress a short time to finish. It does
// not wait for streams, whose clients resume from a cursor. Metrics and health checks are still served.
func (s *Server) Drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for _, c := range s.router.Load().classes {
		c.Drain(ctx)
	}
}

// Shutdown cancels running profiles and waits for other requests until ctx is done, then closes their connections. The
// port is closed when Shutdown returns.
func (s *Server) Shutdown(ctx context.Context) error {
	s.end()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	<-s.done
	return err
}

// Paths lists all patterns of the port, by the handler that decides who may use them.
var Paths = map[string][]string{
	"api":     {"/v1/"},
	"console": {"/"},
	"public":  {"/static/", loginPath, logoutPath},
	"oidc":    {providerPath, CallbackPath},
	"node":    {"/metrics", "/metrics/", "/debug/"},
	"health":  {"/healthz", "/readyz", "/readyz/in-sync"},
}

// router serves all paths.
type router struct {
	http.Handler
	classes []*limits.Class // of the requests that use the gateway
}

func handler(o Options) *router {
	reg, partitions := prometheus.NewRegistry(), prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	reg.MustRegister(newTable(o.Metrics))
	partitions.MustRegister(newTable(o.Partitions))
	if o.VisitorPassword != "" {
		o.Logins = visitorLogins(o)
	}
	o.logins = newLogins(o.Logins)
	if o.port != nil {
		return o.port.router(&o, newRequestMetrics(reg))
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", scrapeHandler(reg, 4))
	mux.Handle("GET /metrics/partitions", scrapeHandler(partitions, 1))
	mux.HandleFunc("GET /healthz", probeHandler(o.Live))
	mux.HandleFunc("GET /readyz", probeHandler(o.Ready))
	mux.HandleFunc("GET /readyz/in-sync", probeHandler(o.InSync))
	mountDebug(mux, o)
	root := http.NewServeMux()
	// Each path has a limit of its own, so that slow readers of one cannot fail the health checks.
	for _, path := range Paths["node"] {
		root.Handle(path, notPublic(guard(keepingOpen(mux), o.Remote)))
	}
	for _, path := range Paths["health"] {
		root.Handle(path, guard(keepingOpen(mux), o.Remote))
	}
	return &router{o.Proxy.Handler(root), mountApplications(root, &o, newRequestMetrics(reg))}
}

// runUnrecovered calls f on a new goroutine and waits for it, so that a panic in f ends the process. net/http and the
// Prometheus client recover panics, which could leave one of the broker's mutexes locked.
func runUnrecovered(f func()) {
	done := make(chan struct{})
	go func() {
		f()
		close(done)
	}()
	<-done
}

// probeHandler serves a health probe: 200 if check passes, otherwise 503 with the error. The users of a proxy do not get
// the error, which may name topics and directories.
func probeHandler(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		var err error
		if check != nil {
			runUnrecovered(func() { err = check() })
		}
		if err != nil && proxy.Of(r).HidesNode {
			err = errHiddenReason
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

// scrapeHandler gathers for at most n requests at once. The text is buffered, so a client that stops reading holds only one of
// its host's n buffers, and two such hosts cannot keep out a third.
func scrapeHandler(from prometheus.Gatherer, n int) http.Handler {
	gather := promhttp.HandlerFor(from, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: n})
	return limitHosts(fair.NewSemaphore(int64(2*n+1), int64(n)), http.TimeoutHandler(gather, writeTimeout, "the scrape timed out"))
}

// limitHosts lets each request hold one of its host's slots.
func limitHosts(slots *fair.Semaphore, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		if !slots.TryAcquire(fair.User{Name: host}, 1) {
			http.Error(w, "too many concurrent requests", http.StatusServiceUnavailable)
			return
		}
		defer slots.Release(fair.User{Name: host}, 1)
		next.ServeHTTP(w, r)
	})
}

// guard limits the number and duration of requests, and refuses those of other sites. Unless remote is set, it also rejects
// Host headers that are DNS names, to keep a browser from reaching the loopback port through DNS rebinding.
func guard(next http.Handler, remote bool) http.Handler {
	next = limitHosts(fair.NewSemaphoreWithReserve(maxRequests), next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !remote && !addressedDirectly(r.Host) {
			http.Error(w, "forbidden host name: use localhost or an IP address", http.StatusForbidden)
			return
		}
		if err := checkSite(r); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		if r.ContentLength != 0 {
			w.Header().Set("Connection", "close")
			http.Error(w, "request bodies are not accepted", http.StatusRequestEntityTooLarge)
			return
		}
		seconds := profileSec
		if text := r.URL.Query().Get("seconds"); text != "" {
			n, err := strconv.Atoi(text)
			if err != nil || n < 0 || n > maxProfileSec {
				http.Error(w, fmt.Sprintf("seconds must be a number from 0 to %d", maxProfileSec), http.StatusBadRequest)
				return
			}
			seconds = max(n, profileSec)
		}
		deadline := time.Now().Add(writeTimeout + time.Duration(seconds)*time.Second)
		_ = http.NewResponseController(w).SetWriteDeadline(deadline) // fails only if the connection is closed
		next.ServeHTTP(w, r)
	})
}

// addressedDirectly reports whether a Host header is an IP address or localhost.
func addressedDirectly(host string) bool {
	host = (&url.URL{Host: host}).Hostname()
	_, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil
}
