package http

import (
	"net/http"

	"millrace/broker/feature/schema/schemas"
	"millrace/broker/http/limits"
)

// registryRouter serves only the schema registry.
func registryRouter(o *Options, metrics *requestMetrics) *router {
	a := &application{
		name: "registry", opts: o, metrics: metrics, handler: func() http.Handler { return o.Registry },
		class: limits.NewClass(32, 0, schemas.MaxBodyBytes), refuse: refuseAsRegistry,
		// Serializers on other machines have no password for a cluster without logins, and reach it under any name.
		open: o.Remote && !o.RequiresLogin,
	}
	if o.Remote {
		o.KnownHost = func(string) bool { return true }
	}
	o.Proxy.URL = nil // it is the console's
	return &router{Handler: o.Proxy.Handler(a), classes: []*limits.Class{a.class}}
}

func refuseAsRegistry(w http.ResponseWriter, _ *http.Request, err error) {
	askForCredentials(w, err)
	status, _ := statusOf(w.Header(), err)
	w.Header().Set("Content-Type", schemas.ContentType)
	w.WriteHeader(status)
	_, _ = w.Write((&schemas.Error{Code: status, Message: err.Error()}).Response().Body) // the client has gone
}
