package cluster

import (
	"maps"
	"slices"
	"strings"

	"millrace/broker/base/config"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/http/gateway"
	"millrace/tools/web/console/ui"
)

// clientSettings is what a client needs to use one listener.
type clientSettings struct {
	gateway.ClientListener
	Properties []string
	TLS, Login bool
}

func showClientSettings(r *ui.Request) (ui.Response, error) {
	var all []clientSettings
	for _, l := range r.Caller().Listeners() {
		var addresses []string
		for _, id := range slices.Sorted(maps.Keys(l.Addresses)) {
			addresses = append(addresses, l.Addresses[id])
		}
		protocol := config.SecurityProtocol(l.Protocol)
		s := clientSettings{ClientListener: l, TLS: protocol.UsesTLS(), Login: protocol.UsesSASL()}
		s.Properties = []string{"bootstrap.servers=" + strings.Join(addresses, ","), "security.protocol=" + l.Protocol}
		if len(l.Mechanisms) > 0 {
			s.Properties = append(s.Properties, "sasl.mechanism="+l.Mechanisms[0])
		}
		all = append(all, s)
	}
	data := struct {
		Listeners   []clientSettings
		RegistryURL string
	}{all, r.Caller().PortURL(schemas.Port)}
	return ui.Page{Title: "Client settings", View: views.View("connect.html"), Data: data}, nil
}
