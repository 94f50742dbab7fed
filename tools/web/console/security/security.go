package security

import (
	"embed"
	"errors"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, nil)

// Routes returns the section's routes.
func Routes() []ui.Route {
	alter, alterConfigs := ui.Needs{Cluster: "alter"}, ui.Needs{Cluster: "alter-configs"}
	return []ui.Route{
		{Pattern: "GET /users", Handle: usersPage.show},
		{Pattern: "POST /users", Handle: usersPage.after(setPassword), Needs: alter},
		{Pattern: "POST /users/delete", Handle: usersPage.after(deleteUser), Needs: alter},
		{Pattern: "GET /roles", Handle: rolesPage.show},
		{Pattern: "POST /roles", Handle: rolesPage.after(addMember), Needs: alter},
		{Pattern: "POST /roles/remove", Handle: rolesPage.after(removeMember), Needs: alter},
		{Pattern: "POST /roles/delete", Handle: rolesPage.after(deleteRole), Needs: alter},
		{Pattern: "GET /acls", Handle: aclsPage.show},
		{Pattern: "POST /acls", Handle: aclsPage.after(addACLs), Needs: alter},
		{Pattern: "POST /acls/delete", Handle: aclsPage.after(deleteACL), Needs: alter},
		{Pattern: "GET /quotas", Handle: quotasPage.show, Needs: ui.Needs{Cluster: "describe-configs"}},
		{Pattern: "POST /quotas", Handle: quotasPage.after(setQuota), Needs: alterConfigs},
		{Pattern: "POST /quotas/delete", Handle: quotasPage.after(deleteQuota), Needs: alterConfigs},
	}
}

// page is one of the section's pages.
type page struct {
	title, path, view string
	// read returns the dot of the view.
	read func(*call) (any, error)
}

// call is a request with its form.
type call struct {
	*ui.Request
	client *admin.Client
	form   *ui.Form
}

func newCall(r *ui.Request) *call { return &call{r, r.Manage(), r.Submitted()} }

func (p page) show(r *ui.Request) (ui.Response, error) { return p.render(newCall(r)) }

func (p page) render(c *call) (ui.Response, error) {
	data, err := p.read(c)
	if errors.Is(err, kerr.SecurityDisabled) {
		return ui.Page{Title: p.title, View: views.View("noauthorizer.html"), Data: p.title, Status: c.form.Status()}, nil
	}
	return ui.Page{Title: p.title, View: views.View(p.view), Data: data, Status: c.form.Status()}, err
}

// after returns the handler of a change. The action returns what it has done, unless it has failed a field of the form.
func (p page) after(action func(*call) (string, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		c := newCall(r)
		done, err := action(c)
		if err == nil && c.form.Valid() {
			return ui.Redirect{URL: p.path, Flash: done}, nil
		}
		if r.URL.Path != p.path { // a button in a row has no form to show again
			return nil, err
		}
		c.form.Refusal = r.Explain(err)
		return p.render(c)
	}
}

// required returns a field without surrounding spaces, and fails it if it is empty.
func (c *call) required(field, message string) string {
	text := strings.TrimSpace(c.form.Get(field))
	if text == "" {
		c.form.Fail(field, message)
	}
	return text
}

// table is the dot of a view.
type table[Row any] struct {
	Form *ui.Form
	ui.Sorted[Row]
	// Open says whether the form is unfolded, as it is when a link has filled it in or when it has failed.
	Open bool
}

func newTable[Row any](c *call, rows []Row, of ui.Table[Row]) table[Row] {
	t := table[Row]{Form: c.form, Open: c.Method == http.MethodPost || c.form.Values.Has("edit")}
	t.Rows, t.List = of.Page(c.Request, rows)
	return t
}
