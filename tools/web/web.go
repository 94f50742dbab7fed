package web

import (
	"net/http"

	"millrace/broker"
	"millrace/broker/http/gateway"
	"millrace/tools/web/api"
	"millrace/tools/web/console/ui"
	"millrace/tools/web/pool"
)

// Applications returns the value for broker.Options.Web.
func Applications() broker.Web {
	return broker.Web{
		NewClients: func() gateway.Clients { return pool.New() },
		API:        func(n broker.WebNode) http.Handler { return api.New(n.Logger) },
		Console: func(n broker.WebNode) http.Handler {
			return Console(ui.Site{Logger: n.Logger, Version: n.Version, NodeID: n.ID})
		},
		WriteLogin: ui.WriteLogin,
	}
}
