package ui

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/metrics/condition"
	"millrace/tools/client/admin"
	"millrace/tools/web/pool"
)

const (
	briefTimeout  = 3 * time.Second
	retryTimeout  = 10 * time.Second // outlasts the election of a controller
	outageTimeout = 4 * time.Second  // outlasts briefTimeout
)

// Route is one page or action.
type Route struct {
	Pattern string // as http.ServeMux takes it, with a method
	Handle  func(*Request) (Response, error)
	Needs   Needs
	// OwnClient gives the request a client that no other request uses. The shared one reserves no memory for records, and keeps using a
	// coordinator that has failed. A page that must also work while no such client is free calls Caller().NewClient instead.
	OwnClient bool
}

// Link is an entry of the sidebar, a tab or a breadcrumb.
type Link struct {
	Label, URL string
	Icon       string // in the sidebar, a name from templates/icons.html
	Heading    string // in the sidebar, starts a new group of links
}

// Site is what all pages have in common.
type Site struct {
	Navigation []Link
	Version    string
	NodeID     int32
	Logger     *slog.Logger
}

// Handler serves the routes and the static files.
func (s *Site) Handler(routes []Route) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /static/{hash}/{file...}", serveAsset)
	mux.Handle("GET /", s.serve(Route{Handle: func(r *Request) (Response, error) {
		return nil, NotFound("Page not found", "The console has no page at "+r.URL.Path+".")
	}}))
	for _, route := range routes {
		mux.Handle(route.Pattern, s.serve(route))
	}
	return mux
}

func (s *Site) serve(route Route) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		r := &Request{Request: req, site: s, needs: route.Needs}
		response, err := r.handle(route)
		if err != nil {
			response = r.Explain(err)
		}
		w.Header().Set("Cache-Control", "no-store")
		if err := response.write(w, r); err != nil {
			s.Logger.Error("failed to render a console page", "route", route.Pattern, "err", err)
			http.Error(w, "The page could not be rendered. The node's log has the reason.", http.StatusInternalServerError)
		}
	}
}

// handle calls the handler of a route. Without a controller, a page does not wait long for brokers that nobody can replace. The
// limit does not apply to the writing of a Stream.
func (r *Request) handle(route Route) (_ Response, err error) {
	if err := r.ParseForm(); err != nil { // comes first, so that a slow sender holds no client
		return nil, Invalid("The form could not be read: " + err.Error() + ".")
	}
	if r.Caller() == nil {
		return route.Handle(r)
	}
	if route.OwnClient {
		r.client, err = r.Caller().NewClient()
	} else {
		r.client, err = r.Caller().Client()
	}
	if err != nil {
		return nil, err
	}
	if r.Method == http.MethodGet && r.Caller().Unready().Has(condition.NoController) {
		ctx, cancel := context.WithCancel(r.Context())
		limit := time.AfterFunc(outageTimeout, cancel)
		defer limit.Stop()
		r.Request = r.WithContext(ctx)
	}
	return route.Handle(r)
}

// section returns the URL of the sidebar's link that a path belongs to.
func (s *Site) section(path string) string {
	for _, l := range s.Navigation {
		if path == l.URL || strings.HasPrefix(path, l.URL+"/") {
			return l.URL
		}
	}
	return ""
}

// Request is a request to a route.
type Request struct {
	*http.Request
	site   *Site
	needs  Needs
	client *kgo.Client
}

// Caller returns the user who sent the request.
func (r *Request) Caller() *pool.Caller { return pool.CallerOf(r.Context()) }

// User returns the caller's name, as `millrace acl allow` takes it.
func (r *Request) User() string { return strings.TrimPrefix(r.Caller().Principal.Name, "User:") }

// Client returns a client that acts as the caller. It must not be closed. See Route.OwnClient.
func (r *Request) Client() *kgo.Client { return r.client }

// Manage is Client for the changes and listings that the command line makes too.
func (r *Request) Manage() *admin.Client { return admin.New(r.client, retryTimeout) }

// Briefly returns a context for reading from every broker. Pages are needed most while a broker is down, so they show
// what they have when it ends.
func (r *Request) Briefly() context.Context { return r.Within(briefTimeout) }

// Within returns a context that ends after a timeout, or with the request.
func (r *Request) Within(timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	_ = cancel // the end of the request releases the timer
	return ctx
}
