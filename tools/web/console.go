package web

import (
	"net/http"
	"slices"

	"millrace/tools/web/console/cluster"
	"millrace/tools/web/console/configs"
	"millrace/tools/web/console/groups"
	"millrace/tools/web/console/plans"
	"millrace/tools/web/console/queues"
	"millrace/tools/web/console/schemas"
	"millrace/tools/web/console/security"
	"millrace/tools/web/console/topics"
	"millrace/tools/web/console/transactions"
	"millrace/tools/web/console/ui"
)

// navigation is the sidebar.
var navigation = []ui.Link{
	{Label: "Overview", URL: "/", Icon: "overview"},
	{Label: "Topics", URL: "/topics", Icon: "topics", Heading: "Data"},
	{Label: "Schemas", URL: "/schemas", Icon: "schemas"},
	{Label: "Queues", URL: "/queues", Icon: "queues"},
	{Label: "Groups", URL: "/groups", Icon: "groups"},
	{Label: "Transactions", URL: "/transactions", Icon: "transactions"},
	{Label: "Brokers", URL: "/brokers", Icon: "brokers", Heading: "Cluster"},
	{Label: "Clients", URL: "/clients", Icon: "clients"},
	{Label: "Reassignments", URL: "/reassignments", Icon: "reassignments"},
	{Label: "Storage", URL: "/storage", Icon: "storage"},
	{Label: "Mirrors", URL: "/mirrors", Icon: "mirrors"},
	{Label: "Configs", URL: "/configs", Icon: "configs"},
	{Label: "Client settings", URL: "/connect", Icon: "connect"},
	{Label: "Users", URL: "/users", Icon: "user", Heading: "Access"},
	{Label: "Roles", URL: "/roles", Icon: "roles"},
	{Label: "ACLs", URL: "/acls", Icon: "acls"},
	{Label: "Quotas", URL: "/quotas", Icon: "quotas"},
}

// Console returns the handler of the console's pages. It sets the site's Navigation.
func Console(site ui.Site) http.Handler {
	site.Navigation = navigation
	return site.Handler(ConsoleRoutes())
}

// ConsoleRoutes returns the routes of all pages.
func ConsoleRoutes() []ui.Route {
	return slices.Concat(
		cluster.Routes(),
		plans.Routes(),
		groups.Routes(),
		topics.Routes(),
		schemas.Routes(),
		queues.Routes(),
		transactions.Routes(),
		configs.Routes(),
		security.Routes(),
	)
}
