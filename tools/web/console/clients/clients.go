package clients

import (
	"embed"
	"errors"
	"fmt"
	"html/template"
	"maps"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/extension/connections"
	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{
	"ms": func(n int64) time.Duration { return time.Duration(n) * time.Millisecond },
})

// Routes returns the section's routes.
func Routes() []ui.Route {
	return []ui.Route{
		{Pattern: "GET /clients", Handle: list},
		{Pattern: "POST /clients/close", Handle: closeConnection, Needs: ui.Needs{Cluster: "alter"}},
	}
}

// The number of rows of the page's tables.
const (
	listedConnections = 200
	listedClients     = 10
	listedUsers       = 5
)

// filters returns the filters of a request that are not empty.
func filters(r *ui.Request) url.Values {
	kept := url.Values{}
	for _, name := range []string{"user", "client-id", "ip", "topic", "node"} {
		if value := r.URL.Query().Get(name); value != "" {
			kept.Set(name, value)
		}
	}
	return kept
}

// listPage does not refresh itself, because its rows would change places under the pointer.
type listPage struct {
	connections.Listing
	Form     *ui.Form
	TopUsers []connections.Client
	Clients  []connections.Client
	Rows     []connections.Connection
	List     ui.List
}

// ClientURL returns the address of the page with only the connections of one row of the summary.
func (p listPage) ClientURL(c connections.Client) string {
	query := maps.Clone(p.Form.Values)
	query.Set("user", c.User)
	query.Set("client-id", c.ClientID)
	return "/clients?" + query.Encode()
}

// CloseURL returns the action that closes a connection, and then shows the page with the same filters.
func (p listPage) CloseURL(c connections.Connection) string {
	query := maps.Clone(p.Form.Values)
	query.Set("id", c.ID)
	return "/clients/close?" + query.Encode()
}

func list(r *ui.Request) (ui.Response, error) {
	p := listPage{Form: ui.NewForm()}
	p.Form.Values = filters(r)
	if err := p.load(r); err != nil {
		return nil, err
	}
	return ui.Page{Title: "Clients", View: views.View("list.html"), Data: p, Status: p.Form.Status()}, nil
}

// load lists the connections that the form selects, or records a mistake in the form.
func (p *listPage) load(r *ui.Request) error {
	f := p.Form
	q := connections.Query{User: f.Get("user"), ClientID: f.Get("client-id"), IP: f.Get("ip"), Topic: f.Get("topic"), Limit: listedConnections}
	switch node, err := strconv.ParseInt(strings.TrimSpace(f.Get("node")), 10, 32); {
	case err == nil:
		q.Node = new(int32(node))
	case f.Get("node") != "":
		f.Fail("node", "Enter a number.")
		return nil
	}
	client, err := r.Client()
	if err != nil {
		return err
	}
	ctx, cancel := r.Briefly()
	defer cancel()
	p.Listing, err = admin.ListConnections(ctx, client, q)
	if errors.Is(err, kerr.ResourceNotFound) {
		f.Fail("node", "No such broker.")
		return nil
	}
	p.TopUsers = p.Users[:min(len(p.Users), listedUsers)]
	p.Clients = p.Summary[:min(len(p.Summary), listedClients)]
	p.Rows, p.List = ui.Paginate(r, p.Connections, func(c connections.Connection) string { return c.ID })
	return err
}

func closeConnection(r *ui.Request) (ui.Response, error) {
	client, err := r.Client()
	if err != nil {
		return nil, err
	}
	back := "/clients?" + filters(r).Encode()
	c, err := admin.CloseConnection(r.Context(), client, r.FormValue("id"))
	if errors.Is(err, kerr.ResourceNotFound) {
		return ui.Redirect{URL: back, Flash: "That connection has closed meanwhile. Nothing was changed."}, nil
	}
	if err != nil {
		return nil, err
	}
	return ui.Redirect{URL: back, Flash: fmt.Sprintf("Closed the connection of %s from %s.", c.User, c.Address())}, nil
}
