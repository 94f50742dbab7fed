package configs

import (
	"embed"
	"html/template"
	"net/url"
	"strconv"

	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, nil)

// Routes returns the section's routes. The query parameter broker or group selects the scope.
func Routes() []ui.Route {
	return []ui.Route{
		{Pattern: "GET /configs", Handle: show, Needs: ui.Needs{Cluster: "describe-configs", Group: "describe-configs"}},
		{Pattern: "POST /configs", Handle: show, Needs: ui.Needs{Cluster: "alter-configs", Group: "alter-configs"}},
	}
}

type configsPage struct {
	admin.Scope
	Heading string
	Tabs    []ui.Link
	Tab     string
	Table   template.HTML
}

func show(r *ui.Request) (ui.Response, error) {
	p := configsPage{Heading: "Configs", Tab: "All brokers", Tabs: []ui.Link{{Label: "All brokers", URL: "/configs"}}}
	var breadcrumbs []ui.Link
	if p.Group = r.URL.Query().Get("group"); p.Group != "" {
		p.Heading = "Configs of group " + p.Group
		breadcrumbs = []ui.Link{{Label: "Groups", URL: "/groups"}, {Label: p.Group, URL: "/groups/view?group=" + url.QueryEscape(p.Group)}}
	} else if err := p.addBrokers(r); err != nil {
		return nil, err
	}
	return Edit(r, p.Scope, func(table template.HTML) ui.Page {
		p.Table = table
		return ui.Page{Title: p.Heading, Breadcrumbs: breadcrumbs, View: views.View("configs.html"), Data: p}
	})
}

func (p *configsPage) addBrokers(r *ui.Request) error {
	live, err := admin.BrokerIDs(r.Context(), r.Client())
	if err != nil {
		return err
	}
	wanted := r.URL.Query().Get("broker")
	for _, nodeID := range live {
		id := strconv.Itoa(int(nodeID))
		p.Tabs = append(p.Tabs, ui.Link{Label: "Broker " + id, URL: "/configs?broker=" + id})
		if id == wanted {
			p.Broker, p.Tab = id, "Broker "+id
		}
	}
	if p.Broker != wanted {
		return ui.NotFound("Broker not found", "No live broker has the ID "+wanted+". Only a running broker can show its configs.")
	}
	return nil
}
