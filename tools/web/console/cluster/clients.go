package cluster

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/extension/connections"
	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

// The number of rows of the page's tables.
const (
	listedConnections = 200
	listedClients     = 10
	listedUsers       = 5
)

func totalsTable(name string, pageRows int) ui.Table[connections.Client] {
	return ui.Table[connections.Client]{
		Name:     name,
		Order:    "-connections",
		PageRows: pageRows,
		Columns: ui.Columns[connections.Client]{
			"client":      func(c connections.Client) any { return c.ClientID },
			"user":        func(c connections.Client) any { return c.User },
			"connections": func(c connections.Client) any { return c.Connections },
			"closed":      func(c connections.Client) any { return c.Closed },
			"idle":        func(c connections.Client) any { return c.Idle },
			"throttled":   func(c connections.Client) any { return c.Throttled },
			"requests":    func(c connections.Client) any { return c.Requests },
			"in":          func(c connections.Client) any { return c.BytesIn },
			"out":         func(c connections.Client) any { return c.BytesOut },
			"from":        func(c connections.Client) any { return c.TopAddress() },
		},
	}
}

var connectionTable = ui.Table[connections.Connection]{
	Columns: ui.Columns[connections.Connection]{
		"client":   func(c connections.Connection) any { return c.ClientID },
		"user":     func(c connections.Connection) any { return c.User + " " + c.Address() },
		"broker":   func(c connections.Connection) any { return c.Node },
		"topics":   func(c connections.Connection) any { return slices.Concat(c.Produced, c.Fetched) },
		"age":      func(c connections.Connection) any { return c.AgeMs },
		"requests": func(c connections.Connection) any { return c.Requests },
		"in":       func(c connections.Connection) any { return c.BytesIn },
		"out":      func(c connections.Connection) any { return c.BytesOut },
	},
}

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

// clientsPage does not refresh itself, because its rows would change places under the pointer.
type clientsPage struct {
	connections.Listing
	Form                 *ui.Form
	TopUsers, Clients    []connections.Client
	UserList, ClientList ui.List
	Rows                 []connections.Connection
	List                 ui.List
}

// ClientURL returns the address of the page with only the connections of one row of the summary.
func (p clientsPage) ClientURL(c connections.Client) string {
	query := maps.Clone(p.Form.Values)
	query.Set("user", c.User)
	query.Set("client-id", c.ClientID)
	return "/clients?" + query.Encode()
}

// CloseURL returns the action that closes a connection, and then shows the page with the same filters.
func (p clientsPage) CloseURL(c connections.Connection) string {
	query := maps.Clone(p.Form.Values)
	query.Set("id", c.ID)
	return "/clients/close?" + query.Encode()
}

func listClients(r *ui.Request) (ui.Response, error) {
	p := clientsPage{Form: ui.NewForm()}
	p.Form.Values = filters(r)
	if err := p.load(r); err != nil {
		return nil, err
	}
	return ui.Page{Title: "Clients", View: views.View("clients.html"), Data: p, Status: p.Form.Status()}, nil
}

// load lists the connections that the form selects, or records a mistake in the form.
func (p *clientsPage) load(r *ui.Request) (err error) {
	f := p.Form
	q := connections.Query{User: f.Get("user"), ClientID: f.Get("client-id"), IP: f.Get("ip"), Topic: f.Get("topic"), Limit: listedConnections}
	if r.URL.Query().Has("sort") { // the first rows in another order need not be among the busiest
		q.Limit = connections.MaxListed
	}
	switch node, err := strconv.ParseInt(strings.TrimSpace(f.Get("node")), 10, 32); {
	case err == nil:
		q.Node = new(int32(node))
	case f.Get("node") != "":
		f.Fail("node", "Enter a number.")
		return nil
	}
	p.Listing, err = admin.ListConnections(r.Briefly(), r.Client(), q)
	if errors.Is(err, kerr.ResourceNotFound) {
		f.Fail("node", "No such broker.")
		return nil
	}
	p.TopUsers, p.UserList = totalsTable("users", listedUsers).Page(r, p.Users)
	p.Clients, p.ClientList = totalsTable("clients", listedClients).Page(r, p.Summary)
	p.Rows, p.List = connectionTable.Page(r, p.Connections)
	return err
}

func closeConnection(r *ui.Request) (ui.Response, error) {
	back := "/clients?" + filters(r).Encode()
	c, err := admin.CloseConnection(r.Context(), r.Client(), r.FormValue("id"))
	if errors.Is(err, kerr.ResourceNotFound) {
		return ui.Redirect{URL: back, Flash: "That connection has closed meanwhile. Nothing was changed."}, nil
	}
	if err != nil {
		return nil, err
	}
	return ui.Redirect{URL: back, Flash: fmt.Sprintf("Closed the connection of %s from %s.", c.User, c.Address())}, nil
}
