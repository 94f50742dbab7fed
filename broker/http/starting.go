package http

import (
	"errors"
	"html/template"
	"net/http"
	"strings"
)

var errStarting = errors.New("the node is starting; /readyz says what it waits for")

var startingPage = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<meta http-equiv="refresh" content="2">
<title>Starting · Millrace</title>
<h1>This node is starting</h1>
<pre>{{.}}</pre>
<p>This page reloads until the node serves. The node's log has the details.</p>
</html>
`))

// startingRouter serves a node that is alive but has no components yet. Nobody can log in, because the users are in the
// metadata log, so only those who could read /debug/logs without a login get details.
//
// /metrics fails too, so that Prometheus counts a node whose start never ends as down.
func startingRouter(o Options) *router {
	root := http.NewServeMux()
	root.Handle("GET /healthz", guard(keepingOpen(probeHandler(nil)), o.Remote))
	root.Handle("/", guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range securityHeaders {
			w.Header().Set(name, value)
		}
		w.Header().Set("Retry-After", "1")
		text := o.Starting(!o.RequiresLogin && local(r))
		if !strings.Contains(r.Header.Get("Accept"), "text/html") {
			http.Error(w, text, http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = startingPage.Execute(w, text) // the client has gone
	}), o.Remote))
	root.HandleFunc("/v1/", func(w http.ResponseWriter, r *http.Request) { // guard would refuse a request with a body as too large
		w.Header().Set("Connection", "close")
		refuseAsJSON(w, r, errStarting)
	})
	return &router{Handler: o.Proxy.Handler(root)}
}
