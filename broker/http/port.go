package http

import (
	"net/http"

	"millrace/broker/http/limits"
)

// Port describes a further listener, which serves one application with the TLS and the logins of the HTTP port.
type Port struct {
	Name         string
	Description  string // completes "failed to listen for"
	Key          string // the config that sets Addr
	Addr         string
	Remote       bool // see Options.Remote
	MaxBodyBytes int64
	// Open is called once, when the node has started and the listener is bound. The handler's requests have a gateway.Caller.
	Open func() http.Handler
	// WriteError answers a request that was refused before it reached the handler. It is called on the request's goroutine.
	WriteError func(w http.ResponseWriter, status int, err error)
}

// Start starts the port's server. o has the security of the HTTP port.
func (p Port) Start(o Options) (*Server, error) {
	o.Addr, o.Remote, o.port = p.Addr, p.Remote, &p
	return Start(o)
}

func (p Port) router(o *Options, metrics *requestMetrics) *router {
	handler := p.Open()
	a := &application{
		name: p.Name, opts: o, metrics: metrics, handler: func() http.Handler { return handler },
		class: limits.NewClass(32, 0, 0, p.MaxBodyBytes), refuse: p.refuse,
		// Programs on other machines have no password for a cluster without logins, and reach it under any name.
		open: o.Remote && !o.RequiresLogin,
	}
	if o.Remote {
		o.KnownHost = func(string) bool { return true }
	}
	o.Proxy.URL = nil // it is the console's
	return &router{Handler: o.Proxy.Handler(a), classes: []*limits.Class{a.class}}
}

func (p Port) refuse(w http.ResponseWriter, _ *http.Request, err error) {
	askForCredentials(w, err)
	status, _ := statusOf(w.Header(), err)
	p.WriteError(w, status, err)
}
