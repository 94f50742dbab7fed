// Package proxy adapts the HTTP server to a reverse proxy: it removes the path prefix of the public URL from requests, adds
// it to redirects, and finds out which client a trusted proxy speaks for. Handlers see paths without the prefix, and ask [Of]
// for the rest.
//
// Anybody can send X-Forwarded-* headers, so they grant something only on a connection from a trusted address. No URL is ever
// built from a header.
//
// All functions may be called from any goroutine.
package proxy

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// Options describes the proxy. The zero value means that there is none.
type Options struct {
	URL     *url.URL // under which users reach the console, without a default port and a final slash; may be nil
	Trusted []netip.Prefix
}

// Route is the way by which a request has arrived.
type Route struct {
	// Public is Options.URL, or nil if the request was addressed to the node itself.
	Public *url.URL
	// Prefix goes before each path that is sent to the client. It is empty, or begins with a slash and does not end with one.
	Prefix string
	// Client is the address for ACLs, limits and the audit log.
	Client netip.Addr
	// Proxied means that there is a sign of a proxy. It is no proof, and may only take rights away.
	Proxied bool
	// Confidential means that the request cannot have been read on an untrusted network.
	Confidential bool
	// SharedConnection means that the connection, and so its client certificate, is that of the proxy.
	SharedConnection bool
	// HidesNode means that the request has come through the configured proxy, which does not offer the metrics and profiles of
	// single nodes. Host is no sign of a direct request, because a proxy may replace it.
	HidesNode bool
}

type routeKey struct{}

// proxyHeaders are signs of a proxy. X-Forwarded-Proto is none, because a service mesh adds it to direct requests.
var proxyHeaders = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Prefix", "X-Real-IP", "Via"}

// Of returns the route of a request.
func Of(r *http.Request) Route {
	if route, ok := r.Context().Value(routeKey{}).(Route); ok {
		return route
	}
	return Options{}.route(r)
}

// Handler returns a handler that passes requests to next without the prefix. The proxy may have removed it already.
func (o Options) Handler(next http.Handler) http.Handler {
	if o.URL == nil && len(o.Trusted) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := o.route(r)
		r = r.WithContext(context.WithValue(r.Context(), routeKey{}, route))
		if route.Prefix != "" {
			w = prefixingWriter{w, route.Prefix}
		}
		switch {
		case !o.hasPrefix(r):
			next.ServeHTTP(w, r)
		case r.URL.Path == route.Prefix:
			http.Redirect(w, r, "/", http.StatusSeeOther)
		default:
			http.StripPrefix(route.Prefix, next).ServeHTTP(w, r)
		}
	})
}

func (o Options) hasPrefix(r *http.Request) bool {
	return o.URL != nil && o.URL.Path != "" && strings.HasPrefix(r.URL.EscapedPath()+"/", o.URL.Path+"/")
}

func (o Options) trusts(a netip.Addr) bool {
	return slices.ContainsFunc(o.Trusted, func(p netip.Prefix) bool { return p.Contains(a) })
}

func (o Options) route(r *http.Request) Route {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // net/http has formatted it
	peer := from.Addr().Unmap()
	forwarded := slices.ContainsFunc(proxyHeaders, func(name string) bool { return r.Header.Get(name) != "" })
	prefixed, trusted := o.hasPrefix(r), o.trusts(peer)
	route := Route{Client: peer, Proxied: forwarded || prefixed, Confidential: r.TLS != nil || peer.IsLoopback(), SharedConnection: trusted}
	if trusted {
		route.Client, route.HidesNode = o.client(peer, r.Header.Values("X-Forwarded-For")), forwarded
	}
	if o.URL == nil {
		return route
	}
	named := strings.EqualFold(r.Host, o.URL.Host)
	if named || route.Proxied {
		route.Public, route.Prefix, route.HidesNode = o.URL, o.URL.Path, route.Proxied || trusted
		route.SharedConnection = trusted || forwarded
		route.Confidential = route.Confidential || trusted && o.URL.Scheme == "https" && r.Header.Get("X-Forwarded-Proto") != "http"
	}
	return route
}

// client returns the last address of X-Forwarded-For that is not a trusted proxy. Each proxy appends one, so those before it
// are the client's own claims. Another machine's loopback address must not pass for that of this one.
func (o Options) client(peer netip.Addr, headers []string) netip.Addr {
	for _, text := range slices.Backward(strings.Split(strings.Join(headers, ","), ",")) {
		text = strings.TrimSpace(text)
		hop, err := netip.ParseAddr(text)
		if err != nil {
			withPort, _ := netip.ParseAddrPort(text)
			hop = withPort.Addr()
		}
		hop = hop.WithZone("").Unmap()
		if !o.trusts(peer) || !hop.IsValid() || hop.IsLoopback() && !peer.IsLoopback() {
			break
		}
		peer = hop
	}
	return peer
}

// prefixingWriter adds the prefix to the headers that name a path. They go only with a status that is written explicitly.
type prefixingWriter struct {
	http.ResponseWriter
	prefix string
}

func (w prefixingWriter) WriteHeader(status int) {
	for _, name := range []string{"Location", "HX-Redirect"} {
		if path := w.Header().Get(name); strings.HasPrefix(path, "/") {
			w.Header().Set(name, w.prefix+path)
		}
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap serves http.ResponseController.
func (w prefixingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
